#!/usr/bin/env python3
"""Hunts for the bugs of real-bugs.tsv in unmodified releases, from the adapter alone.

Each release gets one hunt. It goes on after a find, since a release has more bugs than one. A
violation with the checks and the words of a bug is a candidate: its report decides.
"""

import argparse
import json
import re
import subprocess
import sys
from pathlib import Path

from hunt_bugs import read_table

BUGS = read_table(Path(__file__).resolve().parent / "real-bugs.tsv")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("bugs", nargs="*", default=list(BUGS), metavar="BUG", help="[default: all]")
    add("--raftq", default="raftq", metavar="PATH", help="the binary [default: raftq]")
    add("--for", dest="limit", type=int, default=600, metavar="SECONDS", help="[default: 600]")
    add("--out", type=Path, required=True, metavar="DIR", help="a new directory")
    args = parser.parse_intermixed_args()
    if unknown := set(args.bugs) - set(BUGS):
        parser.error(f"not in real-bugs.tsv: {', '.join(sorted(unknown))}")
    if args.out.exists():
        parser.error(f"{args.out} exists")
    args.out.mkdir(parents=True)
    print("| bug | candidates |\n| --- | --- |", flush=True)
    for name in args.bugs:
        bug = BUGS[name]
        out = args.out / bug["adapter"].replace(":", "-")
        if not out.exists():
            hunt([args.raftq, "hunt", bug["adapter"], f"--for={args.limit}s", "--seed=1"], out)
        print(f"| {name} | {', '.join(candidates(bug, out)) or 'none'} |", flush=True)


def hunt(command: list[str], out: Path) -> None:
    with Path(f"{out}.log").open("wb") as log:
        if subprocess.call([*command, f"--out={out}"], stdout=log, stderr=log) not in (0, 1, 2):
            sys.exit(f"a hunt has failed; see {log.name}")


def candidates(bug: dict[str, str], out: Path) -> list[str]:
    return [
        f"{out / found['name']} after {found['seconds']:.0f} s"
        for found in json.loads((out / "hunt.json").read_text())["found"]
        if re.search(bug["checks"], found["checks"]) and bug["says"] in json.dumps(found)
    ]


if __name__ == "__main__":
    main()
