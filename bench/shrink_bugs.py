#!/usr/bin/env python3
"""Measures `raftq shrink` on one find of each of some deliberate bugs of examples/own-raft.

The exit code is 1 if a result misses a target: 5 minutes, 15 lines, 3 violations in 5 new runs.
"""

import argparse
import json
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

EXAMPLE = Path(__file__).resolve().parent.parent / "examples" / "own-raft"
BUGS = ["commit-old-term", "keep-match", "overlapping-config", "read-stale-acks", "stale-vote"]
NEW_RUNS = 5


class Failed(Exception):
    """A step gave nothing that the next one can use."""


@dataclass(frozen=True)
class Result:
    seconds: float
    lines: int
    violated: int

    def meets_targets(self) -> bool:
        return self.seconds <= 300 and self.lines <= 15 and self.violated >= 3


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("bugs", nargs="*", default=BUGS, metavar="BUG", help=f"[default: {' '.join(BUGS)}]")
    add("--raftq", default="raftq", metavar="PATH", help="the binary [default: raftq]")
    add("--seed", type=int, default=1, help="of the hunts [default: 1]")
    add("--out", type=Path, required=True, metavar="DIR", help="a new directory")
    args = parser.parse_args()
    if args.out.exists():
        parser.error(f"{args.out} exists")
    print("| bug | seconds | lines | violated in new runs |\n| --- | --- | --- | --- |", flush=True)
    missed = False
    for bug in dict.fromkeys(args.bugs):
        try:
            result = measure(args.raftq, bug, args.seed, args.out / bug)
        except (Failed, OSError) as error:
            missed = True
            print(f"| {bug} | - | - | {error} |", flush=True)
            continue
        missed |= not result.meets_targets()
        figures = f"{result.seconds:.0f} | {result.lines} | {result.violated} of {NEW_RUNS}"
        print(f"| {bug} | {figures} |", flush=True)
    return int(missed)


def measure(raftq: str, bug: str, seed: int, out: Path) -> Result:
    def run(command: str, *words: str | Path, expected: tuple[int, ...]) -> None:
        """Runs a command of raftq. Its directory and its log are named after it."""
        log = out / f"{command}.log"
        with log.open("wb") as file:
            code = subprocess.call(
                [raftq, command, *words, "--out", out / command],
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
            )
        if code not in expected:
            raise Failed(f"`{command}` ended with exit code {code}; see {log}")

    out.mkdir(parents=True)
    server = [f"{EXAMPLE}/adapter.yaml:described", f"--node-arg=--bug={bug}"]
    run("hunt", *server, "--first", "--no-shrink", "--for=10m", f"--seed={seed}", expected=(1,))
    find = json.loads((out / "hunt" / "hunt.json").read_text())["found"][0]["name"]

    start = time.monotonic()
    run("shrink", out / "hunt" / find, expected=(0,))
    seconds = time.monotonic() - start

    scenario = out / "shrink" / "scenario.yaml"
    lines = [line.strip() for line in scenario.read_text().splitlines()]
    run("run", scenario, f"--repeat={NEW_RUNS}", f"--seed={seed}", expected=(0, 1, 2, 3))
    counts = json.loads((out / "run" / "repeat.json").read_text())["counts"]
    return Result(seconds, sum(line[:1] not in ("", "#") for line in lines), counts["violated"])


if __name__ == "__main__":
    sys.exit(main())
