#!/usr/bin/env python3
"""Takes deliberate bugs of examples/own-raft from a hunt to the proof of their fix.

Each bug is found, shrunk, and retested with the bug and without it. The exit code is 1 if a verdict
is wrong, or if fewer than four bugs in five end as fixed.
"""

import argparse
import json
import random
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

EXAMPLE = Path(__file__).resolve().parent.parent / "examples" / "own-raft"


@dataclass
class Result:
    bug: str
    find: str = "-"
    seconds: str = "-"
    steps: str = "-"
    with_bug: str = "-"
    without: str = "-"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("bugs", nargs="*", metavar="BUG", help="[default: ten, drawn by the seed]")
    add("--raftq", default="raftq", metavar="PATH", help="the binary [default: raftq]")
    add("--seed", type=int, default=1, help="of the bugs and the hunts [default: 1]")
    add("--for", dest="limit", default="3m", metavar="TIME", help="of each command [default: 3m]")
    add("--out", type=Path, required=True, metavar="DIR", help="a new directory")
    args = parser.parse_args()
    if args.out.exists():
        parser.error(f"{args.out} exists")
    names = [line.split()[0] for line in (EXAMPLE / "bugs.tsv").read_text().splitlines()[1:]]
    print("| bug | find | seconds to shrink | steps | with the bug | without it |")
    print("| --- " * 6 + "|", flush=True)
    results = []
    for bug in dict.fromkeys(args.bugs or random.Random(args.seed).sample(names, 10)):
        results.append(measure(args, bug))
        print(f"| {' | '.join(vars(results[-1]).values())} |", flush=True)
    wrong = sum(one.with_bug == "fixed" or one.without == "still there" for one in results)
    fixed = sum(one.without == "fixed" for one in results)
    print(f"\n{fixed} of {len(results)} fixed, {wrong} wrong; the logs are in {args.out}")
    return int(wrong > 0 or 5 * fixed < 4 * len(results))


def measure(args: argparse.Namespace, bug: str) -> Result:
    out, result = args.out / bug, Result(bug)

    def run(name: str, *words: str | Path) -> int:
        """Runs raftq. Its directory and its log have this name."""
        with (out / f"{name}.log").open("wb") as log:
            command = [args.raftq, *words, "--for", args.limit, "--out", out / name]
            return subprocess.call(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def retest(name: str, text: str) -> str:
        (out / f"{name}.yaml").write_text(text)
        if run(name, "retest", out / f"{name}.yaml") not in (0, 1, 2):
            return "failed"
        [find] = json.loads((out / name / "retest.json").read_text())["finds"]
        result.find = f"`{find['name']}`"
        return str(find["verdict"])

    out.mkdir(parents=True)
    server = [f"{EXAMPLE}/adapter.yaml:described", f"--node-arg=--bug={bug}"]
    if run("hunt", "hunt", *server, "--first", "--no-shrink", f"--seed={args.seed}") != 1:
        return Result(bug, "not found")
    name = json.loads((out / "hunt" / "hunt.json").read_text())["found"][0]["name"]
    start = time.monotonic()
    if run("shrink", "shrink", out / "hunt" / name) != 0:
        return Result(bug, "not repeated")
    result.seconds = f"{time.monotonic() - start:.0f}"
    text = (out / "shrink" / "scenario.yaml").read_text()
    result.steps = str(text.partition("\nsteps:")[2].count("\n  - {"))
    result.with_bug = retest("with", text)
    result.without = retest("without", text.replace(f', args: ["--bug={bug}"]', ""))
    return result


if __name__ == "__main__":
    sys.exit(main())
