#!/usr/bin/env python3
"""matrix.py RAFTQ OUT TABLE SCENARIO...: runs each of ADAPTERS in every scenario.

Writes a table in Markdown, and prints the progress on stderr. The folder of each run is kept in
OUT. Runs that this build of raftq has already made are not repeated, so an interrupted matrix
continues where it stopped. JOBS is the number of runs at a time, by default one. Exit code 1 if a
verdict is not the expected one.
"""

import json
import os
import platform
import re
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

# The columns. Adapters differ in what they promise for reads, and the checks judge by that.
ADAPTERS = [
    "embedded",
    "etcd",
    "etcd:v3.5",
    "etcd:serializable",
    "hashicorp",
    "nats",
    "pysyncobj",
    "etcd:tls",
    "vault:current-reads",
    "consul",
    "nomad",
    "ovsdb",
    "openraft",
    "seaweedfs",
    "rabbitmq",
]

# Scenario, adapter, expected exit code, and a description.
PROOFS = [
    (
        "tests/scenarios/bugs/lonely.yaml",
        "etcd:serializable-as-linearizable",
        1,
        "etcd's serializable reads, declared as linearizable, with its leader cut off",
    ),
    (
        "tests/scenarios/bugs/lonely.yaml",
        "etcd",
        0,
        "etcd's linearizable reads in the same scenario",
    ),
]

FIRST_START = (
    "all data is lost, as in [consul-first-start](../finds/consul-first-start/README.md), which "
    "needs the strict disk"
)

# Why a run does not hold, by scenario and adapter.
KNOWN = {
    ("power", "nats"): "NATS syncs every two minutes by default (see [finds](finds.md))",
    ("power", "pysyncobj"): "it never syncs its journal ([pysyncobj-power](../finds/pysyncobj-power/README.md))",
    ("power", "etcd:tls"): "etcd does not sync the certificates of `--peer-auto-tls`, and cannot start with empty ones",
    ("power", "consul"): FIRST_START,
    ("power", "nomad"): FIRST_START,
    ("power", "vault:current-reads"): "the nodes stay sealed after the power failure",
    ("disk", "nats"): "a node whose disk was full turns JetStream off, and does not turn it on again",
    ("disk", "nomad"): "a server did not catch up after a failed sync; the cause is not known",
    ("clock", "pysyncobj"): "a deposed leader stays behind, as in [pysyncobj-catch-up](../finds/pysyncobj-catch-up/README.md)",
    ("queue", "pysyncobj"): "a deposed leader stays behind ([pysyncobj-catch-up](../finds/pysyncobj-catch-up/README.md))",
    ("bridge", "pysyncobj"): "a node did not catch up, while its leader kept sending it data; the cause is not known",
    ("queue", "rabbitmq"): "a node stays stopped after the partition; [finds](finds.md) has several such bugs",
}


class Cell:
    """One run: its exit code, its summary if there is one, and what it printed."""

    def __init__(self, code, summary, output):
        self.code, self.summary, self.output = code, summary, output

    def is_unsupported(self):
        """Whether nothing ran because the adapter has no such operation, call or variant."""
        message = r"which the adapter \S+ does not offer|it has no variant `"
        return self.code == 4 and re.search(message, self.output) is not None

    def is_right(self):
        return self.code == 0 or self.is_unsupported()

    def text(self):
        if self.is_unsupported():
            return "does not apply"
        if self.code == 0:
            return f"holds{self.outage()}"
        if self.code == 1:
            found = self.summary["findings"]
            checks = sorted({f["check"] for f in found if f["verdict"] == "violated"})
            return f"**violated**: {', '.join(checks)}"
        word = {2: "undecided", 3: "a rule never matched"}.get(self.code)
        return f"**{word or f'failed ({self.code})'}**"

    def outage(self):
        """The longest time without a write, if one was recorded."""
        windows = [w["to"] - w["from"] for w in self.summary["unavailable"]]
        return f", {max(windows) / 1e9:.1f} s" if windows else ""


def run(raftq, out, scenario, adapter, alone=True):
    """Runs a scenario, unless this build of raftq has already done so.

    A run that was undecided beside others may have lacked CPU time, and is made again if `alone`.
    """
    name = f"{Path(scenario).stem}-{adapter.replace(':', '-')}"
    folder, done = out / name, out / f"{name}.json"
    stamp = f"{os.stat(raftq).st_mtime_ns} {Path(scenario).read_text()}"
    if done.exists():
        former = json.loads(done.read_text())
        is_doubtful = alone and former["code"] == 2 and not former.get("alone")
        if former["stamp"] == stamp and not is_doubtful:
            return Cell(former["code"], former["summary"], former["output"])
    shutil.rmtree(folder, ignore_errors=True)
    # --adapter replaces the variant of the scenario.
    variants = Path("adapters", adapter.split(":")[0], "adapter.yaml").read_text()
    if "variant: small-log" in Path(scenario).read_text() and "\n  small-log:" in variants:
        adapter += ":small-log"
    command = [raftq, "run", scenario, "--quiet", "--seed", "1"]
    ended = subprocess.run(
        [*command, "--adapter", adapter, "--out", folder],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    path = folder / "summary.json"
    summary = json.loads(path.read_text()) if path.exists() else None
    cell = Cell(ended.returncode, summary, ended.stdout)
    kept = {"stamp": stamp, "alone": alone, "code": cell.code, "summary": summary, "output": cell.output}
    done.write_text(json.dumps(kept))
    return cell


def reads(cells):
    """What the reads of a column promise, from the first run that has a summary."""
    said = (cell.summary["promises"].get("read", "-") for cell in cells if cell.summary)
    return next(said, "-")


def table(names, columns, adapters):
    """The rows of these adapters, as Markdown."""
    head = "| scenario | " + " | ".join(adapters) + " |"
    rule = "| --- |" + " --- |" * len(adapters)
    promises = "| *reads promise* | " + " | ".join(f"*{reads(columns[a])}*" for a in adapters) + " |"
    rows = [
        f"| {name} | " + " | ".join(columns[a][i].text() for a in adapters) + " |"
        for i, name in enumerate(names)
    ]
    return "\n".join([head, rule, promises, *rows])


def main():
    raftq, out, path = sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3])
    names = sys.argv[4:]
    os.chdir(Path(__file__).resolve().parents[2])
    out.mkdir(parents=True, exist_ok=True)
    wrong = []
    columns = {adapter: [] for adapter in ADAPTERS}

    def note(what, cell, is_right):
        print(f"{what}: {cell.text()}", file=sys.stderr, flush=True)
        if not is_right:
            wrong.append(what)

    jobs = int(os.environ.get("JOBS") or 1)
    pairs = [(name, adapter) for name in names for adapter in ADAPTERS]
    notes = []

    def beside_others(pair):
        cell = run(raftq, out, f"tests/scenarios/{pair[0]}.yaml", pair[1], alone=False)
        note(" on ".join(pair), cell, True)

    with ThreadPoolExecutor(jobs) as pool:
        list(pool.map(beside_others, pairs if jobs > 1 else []))
    for name, adapter in pairs:
        cell = run(raftq, out, f"tests/scenarios/{name}.yaml", adapter)
        columns[adapter].append(cell)
        why = KNOWN.get((name, adapter)) if cell.code in (1, 2) else None
        note(f"{name} on {adapter}", cell, cell.is_right() or why is not None)
        if not cell.is_right():
            notes.append(f"- `{name}` on {adapter}: {why or 'not explained'}.\n")
    proofs = []
    for scenario, adapter, code, shows in PROOFS:
        cell = run(raftq, out, scenario, adapter)
        note(shows, cell, cell.code == code)
        proofs.append(f"- {shows}: {cell.text()}")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(
        "# Verdicts by adapter and scenario\n\n"
        "These are the verdicts of the shipped adapters, except Kafka, Ratis and SOFAJRaft, in the "
        "scenarios of\n`tests/scenarios/`. "
        "`make test-all` writes this page.\n"
        f"Each cell is one run with seed 1. They were made on {time.strftime('%Y-%m-%d')}, {jobs} "
        f"at a time, on {os.cpu_count()} otherwise idle cores.\n"
        + ("A run that was undecided beside others was made again alone.\n" if jobs > 1 else "")
        + "\n"
        "- A time is the longest period in which no write succeeded on any node.\n"
        "- Reads are checked against the row *reads promise*. If it is *stale*, an old value is no "
        "violation.\n"
        '- "does not apply" means that the adapter does not have an operation or a variant that the '
        "scenario needs.\n\n"
        f"{table(names, columns, ADAPTERS[:8])}\n\n{table(names, columns, ADAPTERS[8:])}\n\n"
        "The runs that do not hold:\n\n"
        + "".join(notes)
        + "\nThese runs show that the checks detect violations:\n\n"
        + "\n".join(proofs) + "\n"
    )
    runs = len(names) * len(ADAPTERS) + len(PROOFS)
    print(f"{runs - len(wrong)} as expected, {len(wrong)} not; the table is {path}", file=sys.stderr)
    for what in wrong:
        print(f"  not as expected: {what}", file=sys.stderr)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
