"""mutate.py LIBRARY SERVER: applies server.edit and edits/*.edit to copies of the two sources.

An edit has three parts, and a file may have several edits:

    @ FILE FUNCTION     FILE is in the library, or server/FILE
    = ANCHOR            a piece of one line, which occurs once in that function
    + TEXT              replaces the anchor; with `<` or `>` it goes before or after its line

In TEXT, $0 is the anchor, and ON is true if this mutant is chosen. WRONG(condition) is true, and
writes a line of the trace, if it is chosen and the condition holds. Anchors are looked up in the
unchanged source, so no file depends on another.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).parent


class Change(NamedTuple):
    start: int
    end: int
    text: str
    origin: str


def changes_of(file: Path, library: Path, server: Path) -> Iterator[tuple[Path, Change]]:
    for edit in re.split(r"^@ ", file.read_text(), flags=re.MULTILINE)[1:]:
        place, anchor, *lines = edit.strip().splitlines()
        (name, function), anchor = place.split(), anchor[2:]
        home, prefix = (server, "raft.") if name.startswith("server/") else (library, "")
        path = home / Path(name).name
        source = path.read_text()
        body = re.search(rf"(?ms)^func (\([^)]*\) )?{function}\(.*?^}}", source)
        if not body or body[0].count(anchor) != 1:
            sys.exit(f"{file.name}: `{anchor}` is not exactly once in {place}")
        text = "\n".join(line[2:] for line in lines).replace("$0", anchor)
        text = text.replace("WRONG(", f'{prefix}Wrong("{file.stem}", ')
        text = re.sub(r"\bON\b", f'({prefix}Mutant == "{file.stem}")', text)
        start = source.index(anchor, body.start())
        end = start + len(anchor)
        if lines[0][0] != "+":
            is_before = lines[0][0] == "<"
            newline = source.rindex("\n", 0, start) if is_before else source.index("\n", end)
            start = end = newline + 1
            text += "\n"
        yield path, Change(start, end, text, file.name)


def apply(path: Path, changes: list[Change]) -> None:
    source = path.read_text()
    limit = len(source)
    for start, end, text, origin in sorted(changes, reverse=True):
        if end > limit:
            sys.exit(f"{origin}: overlaps another edit of {path.name}")
        source, limit = source[:start] + text + source[end:], start
    path.write_text(source)


def main() -> None:
    library, server = map(Path, sys.argv[1:])
    mutants = sorted(HERE.glob("edits/*.edit"))
    by_file: dict[Path, list[Change]] = defaultdict(list)
    for file in [HERE / "server.edit", *mutants]:
        for path, change in changes_of(file, library, server):
            by_file[path].append(change)
    for path, changes in by_file.items():
        apply(path, changes)
    names = " ".join(file.stem for file in mutants)
    (library / "mutant.go").write_text((HERE / "mutant.go").read_text().replace("NAMES", names))


if __name__ == "__main__":
    main()
