#!/usr/bin/env -S python3 -B
"""find.py RAFTQ OUT NAME [RUNS]: `raftq retest` for the affected release of a find, and its control.

Without RUNS, the affected release runs until the bug appears, and the control once. Exit code 0 if
only the affected release showed it, 2 if no run of one of them could be judged, else 1.

With `all` as NAME it measures the rates of all finds, and writes them into their files and into
docs/finds.md. Exit code 1 if one is not as required.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import finds_page

# The runs for the table, and how many of the affected release have to show the bug.
RUNS = {"affected": 5, "control": 10}
NEEDED = 3


class Find:
    """One folder of finds/."""

    def __init__(self, name, raftq, out):
        self.name, self.raftq, self.out, self.folder = name, raftq, out / name, Path("finds") / name
        self.about = json.loads((self.folder / "find.json").read_text())
        self.title = (self.folder / "README.md").read_text().splitlines()[0][2:]
        # For each part, the runs that showed the bug, and those that could be judged.
        self.results = {part: (0, 0) for part in RUNS}

    def run(self, part, runs):
        """Retests the affected release or the control."""
        about, out = self.about[part], self.out / part
        shutil.rmtree(out, ignore_errors=True)
        print(f"\n{self.name}, {part}: {about['release']}", flush=True)
        command = [self.raftq, "retest", self.folder / about.get("scenario", "bug.yaml"), "--quiet", "--jobs=1"]
        command += ["--adapter", about["adapter"], "--out", out, *([f"--runs={runs}", "--for=24h"] if runs else [])]
        if subprocess.call(command) in (0, 1, 2):
            [result] = json.loads((out / "retest.json").read_text())["finds"]
            self.results[part] = (result["failed"], result["failed"] + result["passed"])

    def rate(self, part):
        return "%d of %d" % self.results[part]

    def show(self, runs):
        """Prints what the scenario does, and each run. Returns the exit code."""
        comment = (self.folder / "bug.yaml").read_text().split("\n\n")[0].splitlines()[2:]
        print("\n".join([self.title, "", *(line[2:] for line in comment)]))
        self.run("affected", runs)
        self.run("control", runs or 1)
        print(f"\n{self.name}: in {self.rate('affected')} runs, and in {self.rate('control')} of the control")
        if not all(judged for _, judged in self.results.values()):
            return 2
        return 0 if self.results["affected"][0] and not self.results["control"][0] else 1

    def store(self):
        """Writes the rates into its files."""
        for part in RUNS:
            self.about[part]["violated"] = self.rate(part)
        (self.folder / "find.json").write_text(json.dumps(self.about, indent=2) + "\n")
        for path in self.folder.glob("*.yaml") if self.results["affected"][0] else []:
            path.write_text(re.sub(r"failed: \d+ of \d+", f"failed: {self.rate('affected')}", path.read_text()))

    def is_as_required(self):
        return self.results["affected"][0] >= NEEDED and self.rate("control") == f"0 of {RUNS['control']}"


def measure(finds):
    """Makes all runs, and rewrites the table. Returns the exit code."""
    begin, cores = time.monotonic(), os.cpu_count()
    # Most runs mostly wait.
    for alone, jobs in ((False, 2 * cores), (True, 1)):
        parts = [(find, *part) for part in RUNS.items() for find in finds if find.about.get("alone", False) == alone]
        with ThreadPoolExecutor(jobs) as pool:
            list(pool.map(lambda job: Find.run(*job), parts))
    minutes = (time.monotonic() - begin) / 60
    measured = f"Measured on {time.strftime('%Y-%m-%d')}, in {minutes:.0f} minutes on {cores} cores."
    for find in finds:
        find.store()
    finds_page.write()
    finds_page.PAGE.write_text(re.sub(r"(?m)^Measured on .*$", measured, finds_page.PAGE.read_text()))
    wrong = [find.name for find in finds if not find.is_as_required()]
    print(f"\n{measured}\nnot as required: {', '.join(wrong) or 'none'}")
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
