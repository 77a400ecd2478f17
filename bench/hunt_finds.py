#!/usr/bin/env python3
"""Measures whether the finds of a hunt are its bugs: none is hidden, and none is made up.

`several` switches on three bugs of examples/own-raft at once, and hunts with two seeds.
`busy` hunts beside twenty busy processes: in that server, in etcd, and for a bug of liveness.
The exit code is 1 if a hunt reports fewer finds than it has bugs, or a find without a bug.
"""

import argparse
import os
import re
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

EXAMPLE = f"{Path(__file__).resolve().parent.parent}/examples/own-raft/adapter.yaml:described"
SEVERAL = ["ignore-answer-term", "vote-by-length", "duplicate-vote"]
LIVENESS = "snapshot-sent-once"
BUSY = 20

# It ends with this script, however that ends.
SPIN = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): sum(range(10**6))"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("case", choices=["several", "busy"])
    add("bugs", nargs="*", default=SEVERAL, metavar="BUG", help="for `several`")
    add("--raftq", default="raftq", metavar="PATH", help="the binary [default: raftq]")
    add("--out", type=Path, required=True, metavar="DIR", help="a new directory")
    args = parser.parse_intermixed_args()
    if args.out.exists():
        parser.error(f"{args.out} exists")
    args.out.mkdir(parents=True)
    print("| hunt | runs | finds | suspicions |\n| --- | --- | --- | --- |", flush=True)
    return int(not all(several(args) if args.case == "several" else busy(args)))


def several(args: argparse.Namespace) -> list[bool]:
    words = [EXAMPLE, "--for=5m", *(f"--node-arg=--bug={bug}" for bug in args.bugs)]
    hunts = (Hunt(args, f"seed-{seed}", *words, f"--seed={seed}") for seed in (1, 2))
    return [len(hunt.result()[0]) >= len(args.bugs) for hunt in hunts]


def busy(args: argparse.Namespace) -> list[bool]:
    """The three hunts run side by side, which adds to the load."""
    with ExitStack() as stack:
        for _ in range(BUSY):
            # The scheduler may give all processes of one terminal a single share.
            spin = [sys.executable, "-c", SPIN, str(os.getpid())]
            stack.callback(subprocess.Popen(spin, start_new_session=True).kill)
        words = ["--for=10m", "--seed=1"]
        correct = [Hunt(args, "example", EXAMPLE, *words), Hunt(args, "etcd", "etcd", *words)]
        stuck = Hunt(args, LIVENESS, EXAMPLE, f"--node-arg=--bug={LIVENESS}", *words)
        return [*(not hunt.result()[0] for hunt in correct), any(stuck.result())]


class Hunt:
    def __init__(self, args: argparse.Namespace, name: str, *words: str) -> None:
        self.log: Path = args.out / f"{name}.log"
        command = [args.raftq, "hunt", *words, "--verbose", "--out", args.out / name]
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def result(self) -> tuple[list[str], list[str]]:
        """Waits for it, and prints its row. Returns its finds and its suspicions."""
        if self.process.wait() not in (0, 1, 2):
            sys.exit(f"a hunt has failed; see {self.log}")
        text = self.log.read_text()
        story = r"^\d+\. (Suspicion)?.*?^  name +(.*?) \(in \d"
        named = re.findall(story, text, re.MULTILINE | re.DOTALL)
        finds = [name for doubt, name in named if not doubt]
        suspicions = [name for doubt, name in named if doubt]
        runs = [f"{n} {word}" for word, n in re.findall(r"^  (\w+) +(\d+)$", text, re.MULTILINE)]
        cells = (", ".join(names) or "none" for names in (runs, finds, suspicions))
        print(f"| {self.log.stem} | {' | '.join(cells)} |", flush=True)
        return finds, suspicions


if __name__ == "__main__":
    sys.exit(main())
