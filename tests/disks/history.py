"""Turns operations and their results into events on files, whatever their names and descriptors.

A file or directory is identified by its mode, which the generator makes unique. All offsets are
multiples of a sector, and each sector is filled with one byte.
"""

import posixpath
from dataclasses import dataclass

from node import Violation, process_of
from operations import SECTOR, SKIPPED, Failed, is_io_error

ROOT = 0


@dataclass(eq=False)
class Description:
    """An open file description, which a descriptor shares with its mapping."""

    file: int
    flags: list


@dataclass
class Opened:
    description: Description


@dataclass
class Closed:
    """A descriptor or a mapping is gone."""

    file: int


@dataclass
class NamesChanged:
    """`before` and `after` map an entry, (directory, name), to a file or to None."""

    how: str
    before: dict
    after: dict
    # The entries of the directories that lead to the new names, unless a file stays in its own.
    ancestors: set


@dataclass
class Written:
    description: Description
    sectors: range
    byte: int
    is_ok: bool
    is_mapped: bool = False


@dataclass
class Zeroed:
    """By a truncation or by `fallocate`."""

    file: int
    sectors: range
    is_ok: bool
    is_truncation: bool = False


@dataclass
class Resized:
    """`how` is the operation. Sizes are in sectors."""

    file: int
    size: int
    how: str


@dataclass
class Synced:
    """`sectors` is None for the whole file or directory."""

    description: Description
    sectors: range | None
    is_ok: bool
    is_msync: bool = False
    # It has failed only to report the error of an earlier sync.
    is_old_error: bool = False


@dataclass
class SyncedAll:
    is_ok: bool


@dataclass
class Read:
    file: int
    sectors: range
    contents: "Contents"
    is_direct: bool = False


@dataclass
class Evicted:
    """Clean pages of the file may have left the cache. With `is_certain`, they have."""

    file: int
    is_certain: bool = False


@dataclass
class Contents:
    """The size in sectors, and the byte of each sector that is not zero."""

    size: int
    sectors: dict

    @classmethod
    def decode(cls, runs, first=0):
        sectors, end = {}, first
        for byte, count in runs:
            if count % SECTOR:
                raise Violation("part of a sector", runs)
            start, end = end, end + count // SECTOR
            sectors |= dict.fromkeys(range(start, end), byte) if byte else {}
        return cls(end, sectors)


@dataclass
class State:
    """The result of a scan: the file of each entry, and the contents of each regular file."""

    entries: dict
    contents: dict

    @classmethod
    def decode(cls, scan):
        state = cls({}, {})
        for path, (file, runs) in scan.items():
            parent, name = posixpath.split(path)
            state.entries[scan[parent][0] if parent else ROOT, name] = file
            if runs is not None:
                state.contents[file] = Contents.decode(runs)
        return state


def reachable(entries, directory=ROOT):
    """The entries that a scan finds."""
    found = {entry: file for entry, file in entries.items() if entry[0] == directory and file}
    for file in list(found.values()):
        found |= reachable(entries, file)
    return found


def sector_range(start, end):
    return range(start // SECTOR, end // SECTOR)


class History:
    """Follows the names, sizes and descriptors that the node sees."""

    def __init__(self, state):
        self.entries = dict(state.entries)
        self.sizes = {file: contents.size for file, contents in state.contents.items()}
        self.descriptors, self.mappings = {}, {}

    def events(self, operation, result):
        if result == SKIPPED:
            return []
        name, *arguments = operation
        if not isinstance(result, Failed):
            return list(getattr(self, name, lambda *_: [])(result, *arguments))
        if not is_io_error(result):
            return []
        return list(getattr(self, f"failed_{name}", lambda *_: [])(result, *arguments))

    def open(self, _, number, path, flags, mode):
        flags = flags.split("|")
        file = mode if "TMPFILE" in flags else self._file(path)
        if file is None:
            file = mode
            yield self._change("create", {path: file})
        self.sizes.setdefault(file, 0)
        self.descriptors[number] = Description(file, flags)
        yield Opened(self.descriptors[number])
        if "TRUNC" in flags and file != mode:
            yield from self.truncate(None, number, 0)

    def close(self, _, number):
        yield Closed(self.descriptors.pop(number).file)

    def kill(self, _, index):
        for numbers in (self.descriptors, self.mappings):
            for number in [number for number in numbers if process_of(number) == index]:
                yield Closed(numbers.pop(number).file)

    def read(self, runs, number, offset, length):
        description = self.descriptors[number]
        read = self._read(description.file, runs, offset, length)
        read.is_direct = "DIRECT" in description.flags
        if read.is_direct:
            yield Evicted(description.file)
        yield read

    def scan(self, scan):
        state = State.decode(scan)
        if state.entries != reachable(self.entries):
            raise Violation("names have changed", f"{scan}, not {reachable(self.entries)}")
        for file, contents in state.contents.items():
            yield Read(file, range(max(contents.size, self.sizes[file])), contents)

    def write(self, extent, number, _offset, _length, byte, is_ok=True):
        description, sectors = self.descriptors[number], sector_range(*extent)
        if "DIRECT" in description.flags:
            yield Evicted(description.file)
        yield Written(description, sectors, byte, is_ok)
        if is_ok:
            yield from self._grow(description.file, sectors.stop, "write")
        if not is_ok or {"DSYNC", "SYNC"} & set(description.flags):
            yield Synced(description, sectors, is_ok)

    def failed_write(self, failed, number, offset, length, byte):
        description = self.descriptors[number]
        if "APPEND" in description.flags:
            offset = self.sizes[description.file] * SECTOR
        yield from self._grow(description.file, failed.size // SECTOR, "write")
        yield from self.write((offset, offset + length), number, offset, length, byte, False)

    def truncate(self, _, number, size):
        file, size = self.descriptors[number].file, size // SECTOR
        cut, self.sizes[file] = range(size, self.sizes[file]), size
        yield Resized(file, size, "truncate")
        yield Zeroed(file, cut, True, is_truncation=True)

    def fallocate(self, _, number, mode, offset, length):
        file, sectors = self.descriptors[number].file, sector_range(offset, offset + length)
        end = sectors.stop if mode in ("extend", "zero") else 0
        self.sizes[file] = max(self.sizes[file], end)
        yield Resized(file, self.sizes[file], "fallocate")
        if mode in ("punch", "zero"):
            yield Zeroed(file, sectors, True)

    def failed_fallocate(self, _, number, _mode, offset, length):
        yield Zeroed(self.descriptors[number].file, sector_range(offset, offset + length), False)

    def fsync(self, result, number):
        yield Synced(self.descriptors[number], None, result is None)

    def syncfs(self, result, _number):
        yield SyncedAll(result is None)

    def failed_sync_file_range(self, result, number):
        """It takes the descriptor's error, as `fsync` would."""
        yield from self.fsync(result, number)

    def sync(self, result, path, call):
        if call == "syncfs":
            yield SyncedAll(result is None)
        elif (file := self._file(path)) is not None:
            description = Description(file, [])
            yield from (Opened(description), Synced(description, None, result is None))
            yield Closed(file)

    def dontneed(self, _, number):
        file = self.descriptors[number].file
        yield Evicted(file, all(mapped.file != file for mapped in self.mappings.values()))

    def mmap(self, _, number):
        self.mappings[number] = self.descriptors[number]
        return []

    def store(self, extent, number, _offset, _length, byte):
        yield Written(self.mappings[number], sector_range(*extent), byte, True, is_mapped=True)

    def load(self, runs, number, offset, _length):
        yield self._read(self.mappings[number].file, runs, offset, sum(count for _, count in runs))

    def msync(self, result, number, offset, length):
        sectors = sector_range(offset, offset + length)
        yield Synced(self.mappings[number], sectors, result is None, is_msync=True)

    def munmap(self, _, number):
        yield Closed(self.mappings.pop(number).file)

    def mkdir(self, _, path, mode):
        yield self._change("create", {path: mode})

    def link(self, _, old, new):
        yield self._change("link", {new: self._file(old)})

    def linkat(self, _, number, path):
        yield self._change("link", {path: self.descriptors[number].file})

    def unlink(self, _, path):
        yield self._change("remove", {path: None})

    def rename(self, _, old, new, how):
        moved, replaced = self._file(old), self._file(new)
        if moved != replaced:
            yield self._change("rename", {new: moved, old: replaced if how == "exchange" else None})

    rmdir = unlink
    fdatasync = failed_fsync = failed_fdatasync = fsync
    failed_syncfs, failed_sync, failed_msync = syncfs, sync, msync

    def _file(self, path):
        return ROOT if path in ("", ".") else self.entries.get(self._entry(path))

    def _entry(self, path):
        parent, name = posixpath.split(path)
        return self._file(parent), name

    def _entries_to(self, file):
        direct = {entry for entry, named in self.entries.items() if named == file}
        return direct.union(*(self._entries_to(directory) for directory, _ in direct))

    def _change(self, how, paths):
        after = {self._entry(path): file for path, file in paths.items()}
        before = {entry: self.entries.get(entry) for entry in after}
        parents = [directory for (directory, _), file in after.items() if file]
        stays = len(parents) == 1 and all(directory in parents for directory, _ in after)
        ancestors = set() if stays else set().union(*map(self._entries_to, parents))
        self.entries |= after
        return NamesChanged(how, before, after, ancestors)

    def _grow(self, file, size, how):
        if size > self.sizes[file]:
            self.sizes[file] = size
            yield Resized(file, size, how)

    def _read(self, file, runs, offset, length):
        contents = Contents.decode(runs, offset // SECTOR)
        return Read(file, sector_range(offset, offset + length), contents)
