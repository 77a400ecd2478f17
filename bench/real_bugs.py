#!/usr/bin/env python3
"""Hunts for the bugs of real-bugs.tsv in unmodified releases, from the adapter alone.

A violation that matches both regular expressions of a bug is a candidate: its report decides. Each
release gets one hunt of the whole time, since a candidate may be another bug.
"""

import json
import re
from pathlib import Path

from hunt_bugs import read_table
from hunt_systems import State, hunt, options, state

BUGS = read_table(Path(__file__).resolve().parent / "real-bugs.tsv")


def main() -> None:
    parser = options(__doc__)
    parser.add_argument("bugs", nargs="*", default=list(BUGS), metavar="BUG", help="[default: all]")
    args = parser.parse_intermixed_args()
    if unknown := set(args.bugs) - set(BUGS):
        parser.error(f"not in real-bugs.tsv: {', '.join(sorted(unknown))}")
    print("| bug | candidates |\n| --- | --- |", flush=True)
    for name in args.bugs:
        adapter = BUGS[name]["adapter"]
        words = ["--no-shrink", *(["--default-timeouts"] if ":" in adapter else [])]
        out = hunt(adapter, args, words=words)
        found = [f"{out / run} after {at:.0f} s" for run, at in candidates(name, state(out))]
        print(f"| {name} | {', '.join(found) or 'none'} |", flush=True)


def candidates(name: str, saved: State) -> list[tuple[str, float]]:
    """The name of each run, and how long the hunt had lasted."""
    bug = BUGS[name]
    return [
        (found["name"], found["seconds"])
        for found in saved["found"]
        if re.search(bug["checks"], found["checks"]) and re.search(bug["says"], json.dumps(found))
    ]


if __name__ == "__main__":
    main()
