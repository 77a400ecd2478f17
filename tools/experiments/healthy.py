#!/usr/bin/env python3
"""Checks that healthy clusters hold: none is violated, and at most 2 in 100 are undecided.

`raftq run` starts each shipped adapter. For attach and exec, healthy_nodes.py starts the nodes.
Each run has its own sandbox. Those that do not hold are printed with their causes, and kept.
"""

import argparse
import itertools
import json
import os
import shutil
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]

# The time limit of a run, in seconds.
RUN_MAX = 400

RULES = {
    "cut": "{ between: [leader, rest], do: cut, at: 300ms, for: 2500ms }",
    "kill": "{ node: leader, do: kill, at: 300ms, for: 2s }",
    "calm": "",
    "stop": "{ node: random follower, do: stop, at: 300ms, for: 1s }",
    "pause": "{ node: leader, do: pause, at: 300ms, for: 2s }",
}

# For systems without registers.
WORKLOADS = {"rabbitmq": "queue", "seaweedfs": "ids"}

# These need all CPUs to start, so they run alone, and only with the first two faults.
HEAVY = {"kafka", "kafka:v4.0", "rabbitmq"}

# The systems of healthy_nodes.py. A rule file can name only a built-in protocol.
BUILT_IN = ["embedded", "etcd", "hashicorp", "nats"]
STARTED = {"attach": BUILT_IN, "exec": [*BUILT_IN, "openraft"]}


class Case(NamedTuple):
    """One kind of run."""

    way: str
    adapter: str
    fault: str


def cases() -> list[Case]:
    """All kinds of runs, in an order in which a short series has every adapter and way."""
    shipped = sorted(path.stem for path in (ROOT / "harness/adapters").glob("*.yaml"))
    shipped += sorted(HEAVY - set(shipped))
    found = []
    for turn, fault in enumerate(RULES):
        found += [Case("run", name, fault) for name in shipped if turn < 2 or name not in HEAVY]
        found += [Case(way, name, fault) for way, names in STARTED.items() for name in names]
    return found


def command(raftq: Path, directory: Path, seed: int, case: Case) -> list[str | Path]:
    """Writes the files of a run, and returns its command."""
    out = directory / "out"
    if case.way != "run":
        script = ROOT / "tools/experiments/healthy_nodes.py"
        nodes: list[str | Path] = [sys.executable, "-B", script, raftq]
        nodes += [directory, *case]
        return nodes if case.way == "attach" else [raftq, "exec", "--out", out, "--", *nodes]
    workload = WORKLOADS.get(case.adapter, "register")
    scenario = directory / "scenario.yaml"
    scenario.write_text(
        f"cluster: {{ adapter: {case.adapter} }}\nseed: {seed}\n"
        f"load: {{ workload: {workload}, clients: 3, rate: 30 }}\n"
        f"warm_up: 500ms\nsettle: 500ms\nrules: [{RULES[case.fault]}]\n"
        + ("" if RULES[case.fault] else "lasts: 2s\n")
    )
    return [raftq, "run", scenario, "--out", out]


def causes(directory: Path) -> list[str]:
    """Why a run does not hold."""
    found = []
    for path in directory.glob("out/**/summary.json"):
        summary = json.loads(path.read_text())
        found += [gap["cause"] for gap in summary.get("gaps", [])]
        found += [
            f"{one['check']}: {one['detail']}"
            for one in summary.get("findings", [])
            if one["verdict"] in ("violated", "undecided") and one["check"] != "run"
        ]
    return found or (directory / "output").read_text(errors="replace").splitlines()[-15:]


def run(raftq: Path, out: Path, seed: int, case: Case) -> str:
    """Makes one run, prints it, and returns its verdict."""
    name = "-".join([str(seed), *case]).replace(":", "-")
    directory, began = out / name, time.monotonic()
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    sandbox = ["timeout", "--signal=KILL", str(RUN_MAX), "tools/sandbox.sh"]
    with (directory / "output").open("w") as output:
        whole = [*sandbox, *command(raftq, directory, seed, case)]
        code = subprocess.call(
            whole, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
    verdict = {0: "holds", 1: "violated", 2: "undecided", 3: "undecided"}.get(code, "failed")
    lines = [f"{verdict:10}{time.monotonic() - began:4.0f} s  {directory.name}"]
    if code == 0:
        shutil.rmtree(directory)
    else:
        lines += [f"exit code {code}, kept in {directory}", *causes(directory)]
    print("\n    ".join(lines), flush=True)
    return verdict


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftq", type=Path, help="the binary")
    parser.add_argument("out", type=Path, help="the directory of the runs")
    parser.add_argument("--runs", type=int, default=100)
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="runs at a time")
    parser.add_argument("--only", nargs="+", default=[""], help="parts of names: exec, etcd-cut")
    args = parser.parse_args()
    chosen = [case for case in cases() if any(part in "-".join(case) for part in args.only)]
    plan = list(enumerate(itertools.islice(itertools.cycle(chosen), args.runs), 1))
    if not plan:
        parser.error("no run is chosen")
    raftq, out = args.raftq.resolve(), args.out.resolve()
    seen: Counter[str] = Counter()
    for is_heavy, jobs in [(False, args.jobs), (True, 1)]:
        with ThreadPoolExecutor(jobs) as pool:
            part = [one for one in plan if (one[1].adapter in HEAVY) == is_heavy]
            seen.update(pool.map(lambda one: run(raftq, out, *one), part))
    allowed = max(2, len(plan) // 50)
    counts = ", ".join(f"{count} {verdict}" for verdict, count in seen.most_common())
    print(f"{len(plan)} runs: {counts}; {allowed} may be undecided")
    is_wrong = seen["violated"] or seen["failed"] or seen["undecided"] > allowed
    return 1 if is_wrong or not seen["holds"] else 0


if __name__ == "__main__":
    sys.exit(main())
