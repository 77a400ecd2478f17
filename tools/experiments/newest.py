#!/usr/bin/env python3
"""Runs finds against newer releases of their system, and writes the first table of docs/finds.md.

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
HEADING = "## Bugs found with raftq"
COLUMNS = ["find", "harm", "bug", "latest tested", "needs", "found by", "earlier report"]
# In the order of the table: the worst comes first.
HARMS = ["lost writes", "stale reads", "broken invariant", "lasting outage", "slow recovery"]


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


def row(directory: Path) -> dict[str, str]:
    """The cells of a find, by column. Exits if its find.json is incomplete."""
    file, name = directory / "find.json", directory.name
    about = json.loads(file.read_text())
    for key in ("harm", "found_by", "earlier_report"):
        if not about.get(key):
            sys.exit(f"{file}: `{key}` is missing; see docs/finds.md#adding-a-find")
    if about["harm"] not in HARMS:
        sys.exit(f"{file}: `harm` has to be one of: {', '.join(HARMS)}")
    release, reason = about["newest"]["release"], about["newest"].get("unreachable")
    part = "affected" if release == about["affected"]["release"] else "newest"
    no_rate = f"trigger not reached, {reason}" if reason else "not run"
    privately = "; **to be reported privately**" if about.get("report_privately") else ""
    return {
        "find": f"[{name}](../finds/{name}/README.md)",
        "harm": about["harm"],
        "bug": (directory / "README.md").read_text().splitlines()[0].split(": ", 1)[1],
        "latest tested": f"{release}: {about[part].get('violated', no_rate)}",
        "needs": about.get("needs", ""),
        "found by": about["found_by"],
        "earlier report": about["earlier_report"] + privately,
    }


def write_table(directories: list[Path]) -> None:
    """Replaces the table under the heading."""
    rows = sorted(map(row, directories), key=lambda cells: HARMS.index(cells["harm"]))
    lines = [COLUMNS, ["---"] * len(COLUMNS)]
    lines += [[cells[column] for column in COLUMNS] for cells in rows]
    table = "".join(f"| {' | '.join(line)} |\n" for line in lines)
    page = ROOT / "docs/finds.md"
    before, heading, text = page.read_text().partition(f"{HEADING}\n")
    old = re.search(r"(^\|.*\n)+", text, re.MULTILINE)
    if old is None:
        sys.exit(f"{page} has no table under `{HEADING}`")
    page.write_text(before + heading + text[: old.start()] + table + text[old.end() :])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftq")
    parser.add_argument("out", type=Path)
    parser.add_argument("names", nargs="*", help="the finds to run; by default all")
    parser.add_argument("--runs", type=int, default=5, help="0 only writes the table")
    args = parser.parse_args()
    files = sorted(ROOT.glob("finds/*/find.json"))
    newest = {file.parent: json.loads(file.read_text()).get("newest", {}) for file in files}
    runnable = [directory.name for directory, about in newest.items() if "adapter" in about]
    for name in set(args.names) - set(runnable):
        parser.error(f"{name} has no adapter for a newer release; there are {', '.join(runnable)}")
    names = (args.names or runnable) if args.runs else []
    judged = [retest(args.raftq, ROOT / "finds" / it, args.out / it, args.runs) for it in names]
    write_table([directory for directory, about in newest.items() if about])
    return 0 if all(judged) else 2


if __name__ == "__main__":
    sys.exit(main())
