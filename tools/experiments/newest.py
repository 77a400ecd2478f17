#!/usr/bin/env -S python3 -B
"""Runs finds against newer releases of their system, and writes the tables of docs/finds.md.

A find takes part if its find.json has `newest`. If that is its affected release, the rate of
`make finds` counts. The exit code is 2 if no run of a find could be judged.
"""

import argparse
import json
import shutil
import subprocess
import sys
from pathlib import Path

import finds_page
from finds_page import ROOT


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
    finds_page.write()
    return 0 if all(judged) else 2


if __name__ == "__main__":
    sys.exit(main())
