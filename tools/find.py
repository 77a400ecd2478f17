#!/usr/bin/env python3
"""find.py RAFTQ OUT NAME [RUNS]: shows a real bug of a released Raft system, and a control without it.

Runs finds/NAME/bug.yaml until clients have lost a write or read a wrong value, at most TRIES
times, then the control once. With RUNS, runs each RUNS times, to measure how often the bug appears.
Exit code 0 if the bug appeared and the control holds, 2 if no run of one of them could be judged,
else 1.
"""

import json
import os
import shutil
import subprocess
import sys
import textwrap
import time
from dataclasses import dataclass
from pathlib import Path

TRIES = 3

# The checks that judge the clients' histories.
CHECKS = {"linearizable", "durable", "set", "data"}

# The number of lines printed of a violation's evidence; the report of the run has all of them.
LINES = 12


@dataclass
class Find:
    """A bug and its control: for each, a description of the system, a scenario, and an adapter."""

    title: str
    bug: tuple
    control: tuple


FINDS = {
    "hashicorp-raft": Find(
        "hashicorp/raft: a deposed leader's late message loses acknowledged writes",
        ("timeouts that differ between nodes", "bug.yaml", "hashicorp:uneven-timeouts"),
        ("the same timeouts on all nodes", "control.yaml", "hashicorp:long-timeouts"),
    ),
    "etcd-13766": Find(
        "etcd issue 13766: a killed node never applies an acknowledged write",
        ("etcd 3.5.1", "bug.yaml", "etcd:v3.5:compares"),
        ("etcd 3.5.16, in which it is fixed", "bug.yaml", "etcd:v3.5.16:compares"),
    ),
    "nats-7564": Find(
        "NATS issue 7564: a power failure of all nodes takes the bucket",
        ("NATS 2.12.1 with its default settings", "bug.yaml", "nats:v2.12.1"),
        ("NATS 2.12.1 with sync_interval: always", "bug.yaml", "nats:v2.12.1:synced"),
    ),
    "pysyncobj-201": Find(
        "PySyncObj issue 201: terms are forgotten, and committed writes are overwritten",
        ("PySyncObj 0.3.14", "bug.yaml", "pysyncobj:v0.3.14"),
        ("PySyncObj 0.3.17, in which it is fixed", "bug.yaml", "pysyncobj"),
    ),
}


def described(scenario):
    """The comment at the top of a scenario, without the line for editors."""
    lines = scenario.read_text().splitlines()
    end = next(i for i, line in enumerate(lines) if not line.startswith("#"))
    return "\n".join(line[2:] for line in lines[2:end])


def run(raftq, out, scenario, adapter, seed):
    """Runs a scenario. Returns the exit code, the violations, and raftq's output."""
    shutil.rmtree(out, ignore_errors=True)
    command = [raftq, "run", scenario, "--adapter", adapter, "--seed", str(seed), "--quiet"]
    ended = subprocess.run(
        [*command, "--out", out],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    path = out / "summary.json"
    found = json.loads(path.read_text())["findings"] if path.exists() else []
    return ended.returncode, [f for f in found if f["verdict"] == "violated"], ended.stdout


def evidence(finding):
    """The description of a finding, with the calls that contradict each other."""
    lines = finding["detail"].splitlines()
    more = ["..."] if len(lines) > LINES else []
    return textwrap.indent("\n".join([*lines[:LINES], *more]), "     ")


class Part:
    """The bug or its control: its runs, and in how many of them clients found a violation."""

    def __init__(self, name, part, raftq, folder, out):
        self.name, self.raftq, self.out = name, raftq, out
        self.system, scenario, self.adapter = part
        self.scenario = folder / scenario
        self.runs = self.judged = self.violated = 0

    def run(self, of):
        """Runs it once, and prints the result."""
        self.runs += 1
        print(f"\n{self.name}: {self.system}, run {self.runs} of {of}", flush=True)
        begin = time.monotonic()
        out = self.out / f"{self.name.lower()}-{self.runs}"
        code, violated, output = run(self.raftq, out, self.scenario, self.adapter, self.runs)
        took = f"  {time.monotonic() - begin:.0f} s:"
        # Messages between nodes are evidence too, but only clients can lose data.
        wire = [f for f in violated if f["check"] == "invariants"]
        clients = [f for f in violated if f["check"] in CHECKS]
        self.judged += bool(clients or wire or code == 0)
        if clients:
            self.violated += 1
            print(f"{took} VIOLATED: {', '.join(sorted({f['check'] for f in clients}))}")
            print(evidence(clients[0]))
        elif code == 0 or wire:
            print(f"{took} holds: no acknowledged write was lost, and every answer was right")
        else:
            print(f"{took} not judged (exit code {code}):\n{textwrap.indent(output, '     ')}")
        if wire:
            print(f"     Messages between nodes:\n{evidence(wire[0])}")


def main():
    raftq, name = sys.argv[1], sys.argv[3]
    runs = int(sys.argv[4]) if sys.argv[4:] else None
    find, folder, out = FINDS[name], Path("finds") / name, Path(sys.argv[2]) / name
    os.chdir(Path(__file__).resolve().parent.parent)
    print(f"{find.title}\n\n{described(folder / 'bug.yaml')}")
    bug = Part("Bug", find.bug, raftq, folder, out)
    control = Part("Control", find.control, raftq, folder, out)
    while bug.runs < (runs or TRIES) and (runs or not bug.violated):
        bug.run(runs or f"at most {TRIES}")
    while control.runs < (runs or 1):
        control.run(runs or 1)
    print(f"\n{name}: violated in {bug.violated} of {bug.judged} runs with {bug.system}, and in "
          f"{control.violated} of {control.judged} with {control.system}")
    print(f"  each run has a folder with a report.html in {out}")
    if not (bug.judged and control.judged):
        return 2
    return 0 if bug.violated and not control.violated else 1


if __name__ == "__main__":
    sys.exit(main())
