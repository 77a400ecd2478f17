#!/usr/bin/env python3
"""Hunts for one bug for each of the things that a run draws, and then with an earlier binary.

That one gets as much time as the find has taken, and at least five minutes. The systems also have
bugs of their own, so a hunt goes on until a violation fits that bug; its report decides.
"""

import argparse
import json
import math
import re
from pathlib import Path

from hunt_bugs import Hunt, parse_arguments, target
from hunt_systems import State, hunt, options, state

# The system, the bug, and what its violations contain. The system of a mutant is an option of
# hunt_bugs.py, and that of a release an adapter.
BUGS = {
    "settings": ("--mutants", "cached-before-store", "failed write.*LogCache.*log not found"),
    "load": ("--etcd", "full-watch-compacted", "a watch left out"),
    "members": ("--mutants", "removal-not-saved", "the members differ|majority_"),
    "chains": ("--etcd", "asks-before-store", "terms_hold|one_vote"),
    "chains-release": ("sofajraft:v1.4.0:quick", "sofajraft-vote", 'terms_hold.*"after": "kill"'),
}

BASELINE_SECONDS_MIN = 300


def main() -> None:
    parser = options(__doc__)
    parser.add_argument("--baseline", required=True, metavar="PATH", help="an earlier binary")
    parser.add_argument("drawn", nargs="*", metavar="THING", help=f"any of {', '.join(BUGS)}")
    args = parser.parse_intermixed_args()
    if unknown := set(args.drawn) - set(BUGS):
        parser.error(f"not drawn: {', '.join(sorted(unknown))}")
    print("| drawn | bug | now | baseline |\n" + "| --- " * 4 + "|", flush=True)
    for drawn in args.drawn or BUGS:
        seconds, new = hunted(drawn, args.raftq, args.out / "now" / drawn, args.limit)
        limit = max(math.ceil(seconds), BASELINE_SECONDS_MIN)
        _, old = hunted(drawn, args.baseline, args.out / "baseline" / drawn, limit)
        print("", drawn, BUGS[drawn][1], new, old, "", sep=" | ", flush=True)


def hunted(drawn: str, raftq: str, out: Path, limit: int) -> tuple[float, str]:
    """How long a hunt has taken, and its result in words."""
    system, bug, says = BUGS[drawn]

    def candidates(saved: State) -> list[State]:
        return [found for found in saved["found"] if re.search(says, json.dumps(found))]

    out = out.resolve()
    adapter, *words = (
        target(Hunt(bug, 1, out), parse_arguments([system, f"--out={out}"]))
        if system.startswith("--")
        else [system]
    )
    args = argparse.Namespace(raftq=raftq, out=out, limit=limit)
    directory = hunt(adapter, args, lambda saved: bool(candidates(saved)), words)
    for found in candidates(state(directory)):
        return found["seconds"], f"{directory / found['name']} after {found['seconds']:.0f} s"
    return limit, f"missed in {limit} s"


if __name__ == "__main__":
    main()
