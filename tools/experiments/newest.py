#!/usr/bin/env python3
"""Runs finds against the newest release of their system, and writes the top of docs/finds.md.

A find takes part if its find.json has `newest`. If that is its affected release, the rate of
`make finds` counts. The exit code is 2 if no run of a find could be judged.
"""

import argparse
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
THERE, UNKNOWN = "Still in the newest release", "Not confirmed in the newest release"


def retest(raftq: str, directory: Path, out: Path, runs: int) -> bool:
    """Stores the rate of a find in the newest release. Returns whether a run could be judged."""
    about = json.loads((directory / "find.json").read_text())
    newest = about["newest"]
    print(f"\n{directory.name}: {newest['release']}", flush=True)
    shutil.rmtree(out, ignore_errors=True)
    command = [raftq, "retest", str(directory / newest.get("scenario", "bug.yaml")), "--quiet"]
    command += [f"--adapter={newest['adapter']}", f"--out={out}", f"--runs={runs}"]
    if subprocess.call([*command, "--jobs=1", "--for=24h"]) not in (0, 1, 2):
        return False
    [result] = json.loads((out / "retest.json").read_text())["finds"]
    judged: int = result["failed"] + result["passed"]
    if judged:
        newest["violated"] = f"{result['failed']} of {judged}"
        (directory / "find.json").write_text(json.dumps(about, indent=2) + "\n")
    return judged > 0


def write_tables(directories: list[Path]) -> None:
    """Replaces the table under each of the two headings."""
    head = "| find | bug | newest release | violated |\n| --- | --- | --- | --- |\n"
    tables = dict.fromkeys((THERE, UNKNOWN), head)
    for directory in directories:
        about = json.loads((directory / "find.json").read_text())
        name, release = directory.name, about["newest"]["release"]
        part = "affected" if release == about["affected"]["release"] else "newest"
        rate = about[part].get("violated")
        bug = (directory / "README.md").read_text().splitlines()[0].split(": ", 1)[1]
        reason = about["newest"].get("unreachable")
        result = rate or (f"trigger not reached: {reason}" if reason else "not run")
        cells = [f"[{name}](../finds/{name}/README.md)", bug, release, result]
        heading = UNKNOWN if rate is None or rate.startswith("0 ") else THERE
        tables[heading] += f"| {' | '.join(cells)} |\n"
    page = ROOT / "docs/finds.md"
    text = page.read_text()
    for heading, table in tables.items():
        old = re.compile(r"(^\|.*\n)+", re.MULTILINE).search(text, text.index(f"# {heading}\n"))
        if old is None:
            sys.exit(f"{page} has no table under `{heading}`")
        text = text[: old.start()] + table + text[old.end() :]
    page.write_text(text)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftq")
    parser.add_argument("out", type=Path)
    parser.add_argument("names", nargs="*", help="the finds to run; by default all")
    parser.add_argument("--runs", type=int, default=5, help="0 only writes the tables")
    args = parser.parse_args()
    files = sorted(ROOT.glob("finds/*/find.json"))
    newest = {file.parent: json.loads(file.read_text()).get("newest", {}) for file in files}
    runnable = [directory.name for directory, about in newest.items() if "adapter" in about]
    for name in set(args.names) - set(runnable):
        parser.error(f"{name} has no adapter for a newer release; there are {', '.join(runnable)}")
    names = (args.names or runnable) if args.runs else []
    judged = [retest(args.raftq, ROOT / "finds" / it, args.out / it, args.runs) for it in names]
    write_tables([directory for directory, about in newest.items() if about])
    return 0 if all(judged) else 2


if __name__ == "__main__":
    sys.exit(main())
