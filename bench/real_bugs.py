#!/usr/bin/env python3
"""Hunts for the bugs of real-bugs.tsv in unmodified releases, from the adapter alone.

A violation that matches both regular expressions of a bug is a candidate: its report decides. Each
release gets one hunt, which goes on until all its bugs have a candidate.
"""

import json
import re
from functools import partial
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
        own = [it for it in args.bugs if BUGS[it]["adapter"] == adapter]
        out = hunt(adapter, args, partial(has_all, own))
        found = [f"{out / run} after {at:.0f} s" for run, at in candidates(name, state(out))]
        print(f"| {name} | {', '.join(found) or 'none'} |", flush=True)


def has_all(names: list[str], saved: State) -> bool:
    return all(candidates(name, saved) for name in names)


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
