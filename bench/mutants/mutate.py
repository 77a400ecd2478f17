"""Applies server.edit and edits/*.edit to a copy of a source.

    mutate.py hashicorp LIBRARY SERVER
    mutate.py etcd SOURCE

An edit has three parts, and a file may have several edits and comments (`#`):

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
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).parent

# Returns the path of a FILE, and how that file refers to the package of mutant.go.
Locate = Callable[[str], tuple[Path, str]]


class Change(NamedTuple):
    start: int
    end: int
    text: str
    origin: str


def changes_of(file: Path, locate: Locate) -> Iterator[tuple[Path, Change]]:
    for edit in re.split(r"(?m)^@ ", re.sub(r"(?m)^#.*\n", "", file.read_text()))[1:]:
        place, anchor, *lines = edit.strip().splitlines()
        (name, function), anchor = place.split(), anchor[2:]
        path, prefix = locate(name)
        source = path.read_text()
        bodies = re.finditer(rf"(?ms)^func (\([^)]*\) )?{function}\(.*?^}}", source)
        having = [body for body in bodies if anchor in body[0]]
        if sum(body[0].count(anchor) for body in having) != 1:
            sys.exit(f"{file.name}: `{anchor}` is not exactly once in {place}")
        text = "\n".join(line[2:] for line in lines).replace("$0", anchor)
        text = text.replace("WRONG(", f'{prefix}Wrong("{file.stem}", ')
        text = re.sub(r"\bON\b", f'({prefix}Mutant == "{file.stem}")', text)
        start = source.index(anchor, having[0].start())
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


def mutate(folder: Path, locate: Locate, package: Path) -> list[Path]:
    """Applies the edits of a folder, and adds its mutant.go. Returns the changed files."""
    mutants = sorted(folder.glob("edits/*.edit"))
    by_file: dict[Path, list[Change]] = defaultdict(list)
    for file in [folder / "server.edit", *mutants]:
        for path, change in changes_of(file, locate):
            by_file[path].append(change)
    for path, changes in by_file.items():
        apply(path, changes)
    names = " ".join(file.stem for file in mutants)
    package.mkdir(exist_ok=True)
    (package / "mutant.go").write_text((folder / "mutant.go").read_text().replace("NAMES", names))
    return list(by_file)


def hashicorp(library: Path, server: Path) -> None:
    def locate(name: str) -> tuple[Path, str]:
        home, prefix = (server, "raft.") if name.startswith("server/") else (library, "")
        return home / Path(name).name, prefix

    mutate(HERE, locate, library)


def etcd(root: Path) -> None:
    for path in mutate(HERE / "etcd", lambda name: (root / name, "mutant."), root / "pkg/mutant"):
        if "mutant." in (source := path.read_text()):
            with_import = r'\g<0>; import "go.etcd.io/etcd/pkg/mutant"'
            path.write_text(re.sub(r"(?m)^package \w+$", with_import, source, count=1))


if __name__ == "__main__":
    if sys.argv[1] == "etcd":
        etcd(Path(sys.argv[2]))
    else:
        hashicorp(*map(Path, sys.argv[2:]))
