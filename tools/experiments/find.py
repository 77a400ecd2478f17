#!/usr/bin/env python3
"""find.py RAFTQ OUT NAME [RUNS]: shows a real bug of a released Raft system, and a control without it.

Runs finds/NAME/bug.yaml until the bug appears, at most TRIES times, then the control once. With
RUNS, runs each RUNS times. Exit code 0 if the bug appeared and the control holds, 2 if no run of
one of them could be judged, else 1.

With `all` as NAME it measures the rates of all finds, and writes them into their find.json and into
docs/finds.md. Exit code 1 if one is not as required.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import textwrap
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TRIES = 3

# The runs for the table, and how many of the affected release have to show the bug.
RUNS = {"affected": 5, "control": 10}
NEEDED = 3

# The number of lines printed of a violation's evidence; the report of the run has all of them.
LINES = 12


class Find:
    """One folder of finds/."""

    def __init__(self, name, raftq, out):
        self.name, self.raftq, self.out, self.folder = name, raftq, out / name, Path("finds") / name
        self.about = json.loads((self.folder / "find.json").read_text())
        self.title = (self.folder / "README.md").read_text().splitlines()[0][2:]
        # For each run that could be judged, whether it was violated.
        self.results = {part: [] for part in RUNS}

    def run(self, part, seed):
        """Runs the affected release or the control once. Returns the result in words."""
        about, out = self.about[part], self.out / f"{part}-{seed}"
        shutil.rmtree(out, ignore_errors=True)
        command = [self.raftq, "run", self.folder / about.get("scenario", "bug.yaml"), "--quiet"]
        command += ["--adapter", about["adapter"], "--seed", str(seed), "--out", out]
        ended = subprocess.run(command, capture_output=True, text=True, check=False)
        path = out / "summary.json"
        found = json.loads(path.read_text())["findings"] if path.exists() else []
        found = [f for f in found if f["check"] in self.about["checks"]]
        # Another bug does not count for the affected release, but it does for the control.
        words = self.about.get("finding", "") if part == "affected" else ""
        violated = [f for f in found if f["verdict"] == "violated" and words in f["detail"]]
        if not violated and ended.returncode not in (0, 1):
            return f"not judged (exit code {ended.returncode})\n{ended.stderr}{ended.stdout}"
        self.results[part].append(bool(violated))
        if not violated:
            return "the bug did not appear"
        checks = ", ".join(sorted({f["check"] for f in violated}))
        return "\n".join([f"VIOLATED: {checks}", *violated[0]["detail"].splitlines()[:LINES]])

    def rate(self, part):
        return f"{sum(self.results[part])} of {len(self.results[part])}"

    def show(self, runs):
        """Prints what the scenario does, and each run. Returns the exit code."""
        comment = (self.folder / "bug.yaml").read_text().split("\n\n")[0].splitlines()[2:]
        print("\n".join([self.title, "", *(line[2:] for line in comment)]))
        for part, most in (("affected", TRIES), ("control", 1)):
            for seed in range(1, (runs or most) + 1):
                print(f"\n{part}: {self.about[part]['release']}, run {seed}", flush=True)
                print(textwrap.indent(self.run(part, seed), "  "))
                if not runs and any(self.results[part]):
                    break
        print(f"\n{self.name}: in {self.rate('affected')} runs, and in {self.rate('control')} of the control")
        print(f"  each run has a folder with a report.html in {self.out}")
        if not all(self.results.values()):
            return 2
        return 0 if any(self.results["affected"]) and not any(self.results["control"]) else 1

    def store(self):
        """Writes the rates into find.json, and returns the row of the table."""
        cells = [f"[{self.name}](../{self.folder}/README.md)", self.title.split(": ", 1)[1]]
        for part in RUNS:
            self.about[part]["violated"] = self.rate(part)
            cells += [self.about[part]["release"], self.rate(part)]
        (self.folder / "find.json").write_text(json.dumps(self.about, indent=2) + "\n")
        return f"| {' | '.join(cells)} |\n"

    def is_as_required(self):
        return sum(self.results["affected"]) >= NEEDED and self.rate("control") == f"0 of {RUNS['control']}"


def measure(finds):
    """Makes all runs, and rewrites the table. Returns the exit code."""

    def run(job):
        find, part, seed = job
        # A run that was not judged counts for neither side.
        for attempt in range(TRIES):
            result = find.run(part, seed + 100 * attempt).splitlines()[0]
            print(f"{find.name}, {part} {seed}: {result}", flush=True)
            if not result.startswith("not judged"):
                break

    begin, cores = time.monotonic(), os.cpu_count()
    jobs = [(find, part, seed + 1) for part, runs in RUNS.items() for seed in range(runs) for find in finds]
    # Most runs mostly wait.
    with ThreadPoolExecutor(2 * cores) as pool:
        list(pool.map(run, [job for job in jobs if not job[0].about.get("alone")]))
    list(map(run, [job for job in jobs if job[0].about.get("alone")]))
    minutes = (time.monotonic() - begin) / 60
    table = f"Measured on {time.strftime('%Y-%m-%d')}, in {minutes:.0f} minutes on {cores} cores:\n\n"
    table += "| name | bug | affected | violated | control | violated |\n" + "| --- " * 6 + "|\n"
    table += "".join(find.store() for find in finds)
    page = Path("docs/finds.md")
    page.write_text(re.sub(r"Measured on .*\n\n(\|.*\n)+", lambda _: table, page.read_text()))
    wrong = [find.name for find in finds if not find.is_as_required()]
    print(f"\n{table}\nnot as required: {', '.join(wrong) or 'none'}")
    return 1 if wrong else 0


def main():
    raftq, out, name = sys.argv[1], Path(sys.argv[2]), sys.argv[3]
    os.chdir(Path(__file__).resolve().parents[2])
    if name == "all":
        names = sorted(path.parent.name for path in Path("finds").glob("*/find.json"))
        return measure([Find(name, raftq, out) for name in names])
    return Find(name, raftq, out).show(int(sys.argv[4]) if sys.argv[4:] else None)


if __name__ == "__main__":
    sys.exit(main())
