"""Part 2: under faults, the disk keeps what Linux promises to keep.

- A sync that succeeds saves the data that was written before it, unless its descriptor has got an
  error since that write, or was opened after another one did (fsync(2), "ERRORS").
- A read returns the last write. After a failed write-back it may return the disk's data, but only
  once the page was evicted.
- A sync of a directory saves its entries. A file that was saved under a name keeps some name, as
  long as it is only renamed.

The same check runs on the kernel's ext4, which shows that it asks for no more than Linux does.
"""

from collections import defaultdict

import history
from generator import Generator
from history import History, State, reachable
from node import Node, Violation
from operations import PER_PAGE, is_io_error


def generate(random):
    generator = Generator(random, {})
    has_errors = random.random() < (0.8 if generator.has_data else 0.2)
    generator.weights |= {"error": 3, "failed_sync": 1} if has_errors else {}
    generator.weights |= {"scan": 0.5} if generator.has_data else {}
    generator.populate()
    for _ in range(random.randint(1, 3)):
        generator.extend(random.randint(5, 40))
        generator.power_failure()
    return generator.sequence


def check(disks, kind, sequence):
    """Returns what has occurred, as evidence that the faults act."""
    seen = set()
    with Node(disks.kernel if kind == "kernel" else disks.raftq, kind) as node:
        promises = Promises(State({}, {}), kind == "kernel")
        for operation in sequence:
            result = node.apply(operation)
            if operation[0] != "power_failure":
                has_aborted = promises.had_fault and node.disk.has_aborted()
                promises.follow(operation, result, has_aborted)
                seen |= {"an I/O error"} if is_io_error(result) else set()
                if not has_aborted:
                    continue
                result = node.apply(("power_failure", None))
            state = State.decode(result)
            seen |= promises.check_crash(state)
            promises = promises.after_crash(state)
    return seen


def expected(_kind):
    return {"an I/O error": 15, "lost data": 15}


class Promises:
    """What may be read, and what may be left after a power failure."""

    def __init__(self, state, is_kernel):
        self.history, self.is_kernel = History(state), is_kernel
        self.files = defaultdict(File, {file: File(old) for file, old in state.contents.items()})
        # The files that each entry may have after a power failure.
        self.entries = defaultdict(lambda: {None})
        self.entries |= {entry: {file} for entry, file in state.entries.items()}
        self.named = set(state.entries.values())
        self.is_failing = self.had_fault = False

    def follow(self, operation, result, has_aborted):
        if operation[0] in ("fail", "heal"):
            self.is_failing, self.had_fault = operation[0] == "fail", True
        if is_io_error(result) and not self.had_fault:
            raise Violation("an error without a fault", f"{operation} returns {result}")
        for event in self.history.events(operation, result):
            # An ext4 that has aborted its journal also drops pages from the cache.
            if not (has_aborted and isinstance(event, history.Read)):
                self._apply(event)
        if self.is_failing:
            for file in self.files.values():
                file.exposed |= file.unsynced

    def check_crash(self, state):
        directories = {history.ROOT, *state.entries.values()}
        for entry in state.entries.keys() | self.entries.keys():
            file = state.entries.get(entry)
            if entry[0] in directories and file not in self.entries[entry]:
                raise Violation("a saved entry has changed", f"{entry} is {file}")
        if lost := self.named - set(state.entries.values()):
            raise Violation("a saved file has no name", f"the files with the modes {lost}")
        seen = set()
        for file, contents in state.contents.items():
            seen |= self.files[file].check_crash(file, contents)
        return seen

    def after_crash(self, state):
        """A file's last block can have old data beyond its end, which shows when the file grows."""
        promises = Promises(state, self.is_kernel)
        for file, contents in state.contents.items():
            for sector in range(contents.size, contents.size + -contents.size % PER_PAGE):
                promises.files[file].memory[sector] |= self.files[file].disk[sector]
                promises.files[file].disk[sector] |= self.files[file].disk[sector]
        return promises

    def _apply(self, event):
        match event:
            case history.Opened(description):
                file = self.files[description.file]
                file.doubts[description] = set(file.doubts[None])
            case history.NamesChanged(_, before, after):
                for entry, file in after.items():
                    self.entries[entry].add(file)
                self.named -= set(before.values()) - set(after.values())
            case history.Written(description, sectors, byte, is_ok):
                self.files[description.file].change(sectors, byte, is_ok)
            case history.Zeroed(file, sectors, is_ok):
                self.files[file].zero(sectors, is_ok)
            case history.Resized(file, size):
                self.files[file].resize(size)
            case history.Synced(description, sectors, True):
                file = self.files[description.file]
                forgotten = file.beyond_saved_size(sectors) if self.is_kernel else set()
                file.save(file.doubts[description] | forgotten, sectors)
                self._save_names([entry for entry in self.entries if entry[0] == description.file])
            case history.Synced(description, _, False):
                self.files[description.file].doubt(description)
            case history.SyncedAll(True):
                for file in self.files.values():
                    file.save(file.exposed, None)
                self._save_names(list(self.entries))
            case history.SyncedAll(False):
                for file in self.files.values():
                    file.doubt(None)
            case history.Evicted(file):
                self.files[file].evict()
            case history.Read(file, sectors, contents):
                self.files[file].check_read(file, sectors, contents)

    def _save_names(self, entries):
        self.entries |= {entry: {self.history.entries.get(entry)} for entry in entries}
        certain = {entry: min(files) for entry, files in self.entries.items() if len(files) == 1}
        self.named |= set(reachable(certain).values())


class File:
    """The bytes that each sector may have, in memory and on the disk."""

    def __init__(self, contents=None):
        old = contents.sectors if contents else {}
        self.memory = defaultdict(lambda: {0}, {sector: {byte} for sector, byte in old.items()})
        self.disk = defaultdict(lambda: {0}, {sector: {byte} for sector, byte in old.items()})
        self.size = self.least_size = self.greatest_size = contents.size if contents else 0
        self.unsynced = set()
        # The sectors that were unsynced during a fault, whose write-back may have failed.
        self.exposed = set()
        # The sectors for which a description gets no promise. None stands for future ones.
        self.doubts = {None: set()}

    def change(self, sectors, byte, is_ok):
        for sector in sectors:
            self.memory[sector] = {byte} if is_ok else self.memory[sector] | {byte}
            self.disk[sector].add(byte)
        self.unsynced.update(sectors)
        if is_ok:
            for doubtful in (self.exposed, *self.doubts.values()):
                doubtful.difference_update(sectors)

    def zero(self, sectors, is_ok):
        self.change([sector for sector in self.disk if sector in sectors], 0, is_ok)

    def resize(self, size):
        self.size = size
        self.least_size = min(self.least_size, size)
        self.greatest_size = max(self.greatest_size, size)

    def save(self, doubtful, sectors):
        saved = {sector for sector in self.unsynced if sectors is None or sector in sectors}
        saved -= doubtful
        self.disk |= {sector: set(self.memory[sector]) for sector in saved}
        if sectors is None and not doubtful:
            self.least_size = self.greatest_size = self.size
        self.unsynced -= saved
        self.exposed -= saved

    def beyond_saved_size(self, sectors):
        """What ext4 loses of a synced range, against its promise.

        If a file has unsynced data after the range, ext4 does not store the size that a write into
        its last stored block needs. raftq's disk has to.
        """
        if sectors is None or max(self.unsynced, default=0) < sectors.stop:
            return set()
        return {sector for sector in sectors if sector >= self.least_size}

    def doubt(self, description):
        self.exposed |= self.unsynced
        self.doubts[description] |= self.unsynced
        self.doubts[None] |= self.unsynced

    def evict(self):
        for sector in self.exposed:
            self.memory[sector] |= self.disk[sector]

    def check_read(self, file, sectors, contents):
        check_sectors("a read misses a write", file, self.memory, contents, sectors)

    def check_crash(self, file, contents):
        sectors = range(max(contents.size, self.greatest_size))
        check_sectors("saved data is lost", file, self.disk, contents, sectors)
        if not self.least_size <= contents.size <= self.greatest_size:
            details = f"{contents.size} sectors, not {self.least_size} to {self.greatest_size}"
            raise Violation("a saved size is lost", f"the file with mode {file} has {details}")
        is_intact = all(contents.sectors.get(at, 0) in self.memory[at] for at in self.unsynced)
        return set() if is_intact else {"lost data"}


def check_sectors(kind, file, allowed, contents, sectors):
    for sector in sorted(allowed.keys() | contents.sectors.keys()):
        byte = contents.sectors.get(sector, 0)
        if sector in sectors and byte not in allowed[sector]:
            place = f"sector {sector} of the file with mode {file}"
            raise Violation(kind, f"{place} has {byte}, not one of {allowed[sector]}")
