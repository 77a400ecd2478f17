#!/usr/bin/env python3
"""Shows where the time of the tests goes.

times.py junit FILE         prints the tests of nextest's report as rows
times.py report DIRECTORY   sums up the rows of `phases.tsv` and of each `tests-GROUP.tsv`

A row has the start in seconds since 1970, the length in seconds, and a name. A line of `cpus.txt`
has a time and the first numbers of /proc/stat.
"""

import sys
from collections import defaultdict
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

# Modules that cost less are summed up in one line.
LEAST_SECONDS = 3
# Of the columns of /proc/stat, the later ones are counted in these already.
CPU_COLUMNS = 8
IDLE_COLUMNS = slice(3, 5)


class Span(NamedTuple):
    start: float
    end: float
    name: str


class Load(NamedTuple):
    """The share of the machine's CPU time that was used in a period."""

    start: float
    end: float
    busy: float


def read_lines(path: Path) -> list[str]:
    return path.read_text().splitlines() if path.exists() else []


def read_spans(path: Path) -> list[Span]:
    rows = (line.split("\t") for line in read_lines(path))
    return sorted(Span(float(at), float(at) + float(took), name) for at, took, name in rows)


def read_loads(path: Path) -> list[Load]:
    samples = ([float(word) for word in line.split()] for line in read_lines(path))
    loads = []
    for (start, *before), (end, *after) in pairwise(samples):
        ticks = [after[column] - before[column] for column in range(CPU_COLUMNS)]
        loads.append(Load(start, end, 1 - sum(ticks[IDLE_COLUMNS]) / max(sum(ticks), 1)))
    return loads


def busy_during(spans: list[Span], loads: list[Load]) -> str:
    seconds = busy = 0.0
    for span in spans:
        for load in loads:
            overlap = max(min(span.end, load.end) - max(span.start, load.start), 0)
            seconds += overlap
            busy += overlap * load.busy
    return f"{busy / seconds:.0%}" if seconds else "-"


def module_of(test: Span) -> str:
    binary, name = test.name.split(" ", 1)
    return " ".join([binary, *name.rsplit("::", 1)[:-1]])


def costs_by_module(tests: list[Span]) -> dict[str, float]:
    """Divides each moment among the tests that ran in it, so the costs add up to the time taken."""
    costs: dict[str, float] = defaultdict(float)
    moments = sorted({moment for test in tests for moment in (test.start, test.end)})
    for start, end in pairwise(moments):
        running = [test for test in tests if test.start <= start < test.end]
        for test in running:
            costs[module_of(test)] += (end - start) / len(running)
    return costs


def print_modules(group: str, tests: list[Span], loads: list[Load]) -> None:
    costs = costs_by_module(tests)
    print(f"\n{'cost s':>7} {'sum s':>7} {'tests':>5} {'CPUs':>5}  {group}")
    for module, cost in sorted(costs.items(), key=lambda item: -item[1]):
        if cost >= LEAST_SECONDS:
            own = [test for test in tests if module_of(test) == module]
            seconds = sum(test.end - test.start for test in own)
            print(f"{cost:7.0f} {seconds:7.0f} {len(own):5} {busy_during(own, loads):>5}  {module}")
    rest = sum(cost for cost in costs.values() if cost < LEAST_SECONDS)
    print(f"{rest:7.0f} {'':19}  all others")


def print_phases(phases: list[Span], loads: list[Load]) -> None:
    whole = Span(phases[0].start, max(phase.end for phase in phases), "all")
    print(f"\n{'from':>7} {'minutes':>7} {'CPUs':>5}  phase")
    for phase in [*phases, whole]:
        start, took = (phase.start - whole.start) / 60, (phase.end - phase.start) / 60
        print(f"{start:7.1f} {took:7.1f} {busy_during([phase], loads):>5}  {phase.name}")


def report(directory: Path) -> None:
    loads = read_loads(directory / "cpus.txt")
    for path in sorted(directory.glob("tests-*.tsv")):
        print_modules(path.stem, read_spans(path), loads)
    if phases := read_spans(directory / "phases.tsv"):
        print_phases(phases, loads)
    print(f"\nThe time of each test is in {directory}")


def print_rows(junit: Path) -> None:
    for case in ElementTree.parse(junit).iter("testcase"):
        fields = case.attrib
        start = datetime.fromisoformat(fields["timestamp"]).timestamp()
        print(f"{start:.3f}\t{fields['time']}\t{fields['classname']} {fields['name']}")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["junit", path]:
            print_rows(Path(path))
        case ["report", path]:
            report(Path(path))
        case _:
            sys.exit(__doc__)
