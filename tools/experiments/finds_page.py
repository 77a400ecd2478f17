"""Writes the tables of docs/finds.md from finds/*/find.json. Each find has one row."""

import json
import re
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/finds.md"
# In the order of the table: the worst comes first.
HARMS = ["lost writes", "stale reads", "broken invariant", "lasting outage", "slow recovery"]

type Row = dict[str, str]


def rate(part: dict[str, str]) -> str:
    reason = part.get("unreachable")
    no_rate = f"not reached, {reason}" if reason else "not run"
    return f"{part['release']}: {part.get('violated', no_rate)}"


def row(file: Path, about: dict[str, Any]) -> Row:
    """The cells of a find, by column. Exits if its find.json is incomplete."""
    name = file.parent.name
    cells = {
        "find": f"[{name}](../finds/{name}/README.md)",
        "bug": (file.parent / "README.md").read_text().splitlines()[0].split(": ", 1)[1],
        "shown in": rate(about["affected"]),
        "control": rate(about["control"]),
    }
    if "newest" not in about:
        return cells
    for key in ("harm", "found_by", "earlier_report"):
        if not about.get(key):
            sys.exit(f"{file}: `{key}` is missing; see docs/finds.md#adding-a-find")
    if about["harm"] not in HARMS:
        sys.exit(f"{file}: `harm` has to be one of: {', '.join(HARMS)}")
    is_same = about["newest"]["release"] == about["affected"]["release"]
    privately = "; **to be reported privately**" if about.get("report_privately") else ""
    return {"find": cells["find"], "harm": about["harm"]} | cells | {
        "newest tested": "the same" if is_same else rate(about["newest"]),
        "needs": about.get("needs", ""),
        "found by": about["found_by"],
        "earlier report": about["earlier_report"] + privately,
    }


def replace_table(heading: str, rows: list[Row]) -> None:
    lines = [list(rows[0]), ["---"] * len(rows[0]), *(list(cells.values()) for cells in rows)]
    table = "".join(f"| {' | '.join(line)} |\n" for line in lines)
    before, found, text = PAGE.read_text().partition(f"{heading}\n")
    old = re.search(r"(^\|.*\n)+", text, re.MULTILINE)
    if old is None:
        sys.exit(f"{PAGE} has no table under `{heading}`")
    PAGE.write_text(before + found + text[: old.start()] + table + text[old.end() :])


def write() -> None:
    files = sorted(ROOT.glob("finds/*/find.json"), key=lambda file: file.parent.name)
    rows = [row(file, json.loads(file.read_text())) for file in files]
    own = sorted((it for it in rows if "harm" in it), key=lambda it: HARMS.index(it["harm"]))
    replace_table("## Bugs found with raftq", own)
    replace_table("## Reproductions of known bugs", [it for it in rows if "harm" not in it])
