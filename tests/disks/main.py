#!/usr/bin/env python3
"""Tests a node's own disk with random sequences of file operations. Run it in tools/sandbox.sh.

comparison: without a fault, the disk behaves as the kernel's ext4 does.
promises:   under faults, it keeps what Linux promises to keep.
crashes:    a power failure leaves exactly the states that docs/host-faults.md lists.

The sequences have the seeds N, N + 1 and so on. A seed also selects the part and the kind of disk,
so `--seed N --count 1` repeats one sequence.
"""

import argparse
import itertools
import os
import sys
import tempfile
import time
from collections import Counter, defaultdict
from contextlib import closing
from pathlib import Path
from random import Random
from types import SimpleNamespace

import comparison
import crashes
import promises
from kernel_disk import KernelDisk
from node import Unjudged, Violation
from raftq_disk import RaftqDisk
from reduction import reduce

# A part is a module with `generate`, `check` and `expected`. The seeds take turns.
# `kernel` is the reference, in place of raftq's disk.
TURNS = [
    (comparison, "own"),
    (promises, "own"),
    (crashes, "own"),
    (crashes, "ext4_defaults"),
    (promises, "kernel"),
    (crashes, "own"),
    (comparison, "ext4_defaults"),
    (promises, "ext4_defaults"),
    (crashes, "own"),
    (crashes, "ext4_defaults"),
]


def main():
    options = parse_arguments()
    if os.environ.get("RAFTQ_SANDBOX") != "inside":
        sys.exit("this test mounts file systems: run it through tools/sandbox.sh")
    with tempfile.TemporaryDirectory(dir="/dev/shm") as scratch:
        os.environ["RAFTQ_RUN_DIR"] = tempfile.mkdtemp(dir=scratch)
        with (
            closing(KernelDisk(Path(scratch, "kernel"))) as kernel,
            closing(RaftqDisk(options.raftq, Path(scratch, "raftq"))) as raftq,
        ):
            tallies = run(SimpleNamespace(raftq=raftq, kernel=kernel), options)
    passed = [report(part, kind, tally) for (part, kind), tally in tallies.items()]
    sys.exit(0 if passed and all(passed) else 1)


def parse_arguments():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("raftq", help="the binary")
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    limit = parser.add_mutually_exclusive_group()
    limit.add_argument("--count", type=int, default=100, help="the number of sequences")
    limit.add_argument("--seconds", type=float, help="start sequences for this long")
    parts, kinds = {part.__name__ for part, _ in TURNS}, {kind for _, kind in TURNS}
    parser.add_argument("--part", action="append", choices=sorted(parts), help="only this part")
    parser.add_argument("--disk", action="append", choices=sorted(kinds), help="only this disk")
    parser.add_argument("--reduce", type=float, default=30, help="seconds to reduce a failure")
    options = parser.parse_args()
    options.part, options.disk = options.part or parts, options.disk or kinds
    if not any(part.__name__ in options.part and kind in options.disk for part, kind in TURNS):
        parser.error("that part does not run on that disk")
    return options


def selected(options):
    """Yields the seed, the part and the kind of disk of each sequence."""
    for seed in itertools.count(options.seed):
        part, kind = TURNS[seed % len(TURNS)]
        if part.__name__ in options.part and kind in options.disk:
            yield seed, part, kind


def run(disks, options):
    """Prints each failure, and reduces the first one of each kind."""
    tallies = defaultdict(lambda: SimpleNamespace(verdicts=Counter(), outcomes=Counter()))
    began, reduced = time.monotonic(), set()
    for count, (seed, part, kind) in enumerate(selected(options)):
        elapsed = time.monotonic() - began
        if count >= options.count if options.seconds is None else elapsed >= options.seconds:
            return tallies
        tally, sequence = tallies[part, kind], part.generate(Random(seed))
        try:
            tally.outcomes.update(part.check(disks, kind, sequence))
            tally.verdicts["passed"] += 1
        except Unjudged:
            tally.verdicts["not judged"] += 1
        except Violation as violation:
            tally.verdicts["failed"] += 1
            print(f"FAILED seed {seed}, {part.__name__} on {kind}, at {elapsed:.1f} s: {violation}")
            if options.reduce and (part, kind, violation.kind) not in reduced:
                reduced.add((part, kind, violation.kind))
                print_reduced(disks, part, kind, sequence, violation, options.reduce)
        except Exception as error:
            error.add_note(f"seed {seed}, {part.__name__} on {kind}: {sequence}")
            raise


def print_reduced(disks, part, kind, sequence, violation, seconds):
    violations = [violation]

    def still_fails(shorter):
        try:
            part.check(disks, kind, shorter)
        except Unjudged:
            pass
        except Violation as again:
            if again.kind == violation.kind:
                violations.append(again)
                return True
        return False

    for operation in reduce(sequence, still_fails, seconds):
        print("   ", *operation)
    print("  =>", violations[-1])


def report(part, kind, tally):
    """Prints the counts. Returns whether the part has passed on this disk."""
    verdicts, outcomes = tally.verdicts, tally.outcomes
    counts = [f"{verdicts[verdict]} {verdict}" for verdict in ("passed", "failed", "not judged")]
    print(f"{part.__name__} on {kind}: {', '.join(counts)}")
    for outcome in part.expected(kind):
        print(f"  {outcomes[outcome]:5} with {outcome}")
    problems = []
    if verdicts["not judged"] * 2 > verdicts.total():
        problems.append("most sequences could not be judged")
    for outcome, enough in part.expected(kind).items():
        if verdicts["passed"] >= enough and not outcomes[outcome]:
            problems.append(f"no sequence had {outcome}")
    for problem in problems:
        print(f"FAILED {part.__name__} on {kind}: {problem}")
    return not problems and not verdicts["failed"]


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    main()
