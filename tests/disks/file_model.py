"""The contents that a power failure may leave in one file, by the manual.

Sectors survive independently, so the list of states is a set of bytes for each sector, and a range
of sizes.
"""

from collections import defaultdict

from history import Closed, Evicted, NamesChanged, Read, Resized, Synced, SyncedAll, Written, Zeroed
from operations import PER_PAGE, SECTOR

# "The kernel may round a range up to the 2 MiB around it."
ROUNDING = (2 << 20) // SECTOR


def page_of(sector):
    first = sector - sector % PER_PAGE
    return range(first, first + PER_PAGE)


class FileModel:
    """Follows the events of `file`.

    With `is_ordered`, for `ext4_defaults`, the journal has exactly the first `commit` events.
    Otherwise it has some of those.
    """

    def __init__(self, file, events, commit, is_ordered, is_torn):
        self.file, self.is_ordered, self.is_torn = file, is_ordered, is_torn
        self.memory = defaultdict(int)
        # What each sector may be without tearing, after its next sync, and by tearing.
        self.saved, self.dirty, self.versions = defaultdict(lambda: {0}), {}, defaultdict(set)
        # The sectors that a failed sync has marked as written, and those that left the cache then.
        self.dropped, self.evicted = set(), set()
        self.wrong_read = None
        # The sectors that were changed by a `write`, and not through a mapping.
        self.written = set()
        self.size = self.least_size = self.greatest_size = 0
        # The versions of each page that has no block yet, and the pages that may have one.
        self.new_pages, self.old_pages = defaultdict(list), set()
        # ext4 writes a page that was partly zeroed with the commit, as ordered data.
        self.ordered_pages = set()
        self.is_preallocated = self.was_synced = self.was_emptied = False
        self.is_written_early = self.has_lost_truncation = False
        # Only for `outcomes`.
        self.truncated_bytes, self.notes = set(), set()
        self.keeps_journal = commit > len(events)
        for position, event in enumerate(events):
            self._apply(event, position < commit)

    def objection(self, contents):
        """Why the file cannot have these contents, or None."""
        if self.wrong_read:
            return self.wrong_read
        if not self.least_size <= contents.size <= self.greatest_size:
            return f"{contents.size} sectors, not {self.least_size} to {self.greatest_size}"
        for sector in sorted(contents.sectors.keys() | self.saved.keys()):
            allowed = set(self.saved[sector])
            if self.is_torn or self.is_written_early or self._is_ordered(sector):
                allowed |= self.versions[sector]
            if (byte := contents.sectors.get(sector, 0)) not in allowed:
                return f"{byte} in sector {sector}, not one of {allowed}"
        if self.is_ordered and not (self.is_preallocated or self.is_written_early):
            for page, versions in self.new_pages.items():
                found = [contents.sectors.get(at, 0) for at in page if at < contents.size]
                is_whole = any(found == version[: len(found)] for version in versions)
                if any(found) and not (is_whole and self.keeps_journal):
                    return f"{found} in the new block at sector {page.start}"
        return None

    def outcomes(self, contents):
        """The kinds of states of which these contents are an example."""
        found = contents.sectors
        new = [at for at in sorted(self.dirty) if self.memory[at] not in self.saved[at] | {0}]
        kept = [found.get(at) == self.memory[at] for at in new]
        if not self.is_torn:
            holds = {
                "lost data": not all(kept),
                "lost data outside a synced range": "range" in self.notes and not all(kept),
                "lost data after a failed and a good sync": "retry" in self.notes
                and any(found.get(at, 0) != self.memory[at] for at in self.dropped),
                "an empty replacement": "replaces" in self.notes and self.size and not found,
                "a written replacement": "replaces" in self.notes and not self.was_synced and found,
            }
        else:
            is_mixed, is_prefix = any(kept) and not all(kept), kept == sorted(kept, reverse=True)
            last, values = contents.size - 1, set(found.values())
            holds = {
                "no torn sector": len(kept) > 7 and not any(kept),
                "all torn sectors": len(kept) > 7 and all(kept),
                "the first torn sectors": len(kept) > 7 and is_mixed and is_prefix,
                "a selection of torn sectors": is_mixed and not is_prefix,
                "a sector of an earlier write": any(
                    found[at] not in self.saved[at] | {self.memory[at]} for at in found
                ),
                "zeros at the end": last in new and last not in found and last >= self.least_size,
                "new data over truncated data": any(kept) and values & self.truncated_bytes,
            }
        return {outcome for outcome, is_true in holds.items() if is_true}

    def _apply(self, event, is_committed):
        match event:
            case Written(description, sectors, byte) if description.file == self.file:
                self._change(sectors, byte)
                self.written |= set() if event.is_mapped else set(sectors)
                if sectors.start > self.size:
                    self._zero_tail(is_committed)
            case Zeroed(self.file, sectors, _, is_truncation):
                self._zero(sectors, is_truncation, is_committed)
            case Resized(self.file, size, how):
                self._resize(size, how, is_committed)
            case Synced(description, is_old_error=True) if description.file == self.file:
                self._report_old_error()
            case Synced(description, sectors, is_ok) if description.file == self.file:
                self._sync(sectors, event.is_msync) if is_ok else self._fail_sync()
            case SyncedAll(is_ok):
                self._sync(None) if is_ok else self._report_old_error()
            case Evicted(self.file, is_certain=True) if not self.dirty:
                self.evicted = set(self.dropped)
            case Read(self.file, sectors, contents, is_direct):
                self._read(sectors, contents, is_direct)
            case Closed(self.file) if self.is_ordered and self.was_emptied:
                self.is_written_early = True
            case NamesChanged("rename", before, after) if None in after.values():
                if any(after[entry] == self.file and before[entry] for entry in after):
                    self._replace(is_committed)

    def _change(self, sectors, byte):
        pages = {page_of(sector) for sector in sectors}
        for sector in self.dropped & {sector for page in pages for sector in page}:
            # The page is written again, with the sector that is in the cache or on the disk.
            self.dirty[sector] = self.saved[sector] | {self.memory[sector]}
            self.versions[sector].add(self.memory[sector])
            self.dropped.remove(sector)
            self.evicted.discard(sector)
        for sector in sectors:
            self.memory[sector], self.dirty[sector] = byte, {byte}
            if not self.has_lost_truncation:
                self.versions[sector].add(byte)
        for page in pages - self.old_pages:
            self.new_pages[page].append([self.memory[sector] for sector in page])

    def _read(self, sectors, contents, is_direct):
        for sector in self.dropped if is_direct else self.evicted:
            byte = contents.sectors.get(sector, 0)
            if sector in sectors and byte not in self.saved[sector]:
                self.wrong_read = f"shown {byte} in sector {sector}, which is not on the disk"

    def _zero(self, sectors, is_truncation, is_committed):
        used = [sector for sector in self.memory if sector in sectors]
        if is_truncation:
            self.truncated_bytes |= {self.memory[sector] for sector in used} - {0}
        else:
            self._write_back({page_of(sector) for sector in used})
        self._change(used, 0)
        self.written -= set(used)
        edges = [sectors.start] if is_truncation else [sectors.start, sectors.stop]
        if is_committed and sectors:
            self.ordered_pages |= {page_of(edge) for edge in edges if edge % PER_PAGE}
        for sector in used if is_committed else []:
            if self.is_ordered and is_truncation and page_of(sector).start in sectors:
                self.saved[sector], self.versions[sector] = set(), set()
            self.saved[sector].add(0)
        if self.is_ordered and is_truncation and sectors and not is_committed:
            self.has_lost_truncation = True

    def _write_back(self, pages):
        """ext4 may write these pages before `fallocate` zeroes them."""
        for sector in self.dirty.keys() & {sector for page in pages for sector in page}:
            self.saved[sector] |= self.dirty[sector]
        self.old_pages |= pages
        for page in pages:
            self.new_pages.pop(page, None)

    def _is_ordered(self, sector):
        """Whether a commit may write it. ext4 writes a large folio as a whole."""
        return any(page.start // ROUNDING == sector // ROUNDING for page in self.ordered_pages)

    def _zero_tail(self, is_committed):
        if is_committed and self.size % PER_PAGE:
            self.ordered_pages.add(page_of(self.size))

    def _resize(self, size, how, is_committed):
        if size > self.size and how != "write":
            self._zero_tail(is_committed)
        is_cut, self.size = size < self.size, size
        self.is_preallocated |= how == "fallocate"
        self.was_emptied |= size == 0 and how == "truncate"
        if is_committed:
            self.least_size = min(self.least_size, size)
            is_certain = self.is_ordered and is_cut
            self.greatest_size = size if is_certain else max(self.greatest_size, size)

    def _sync(self, sectors, is_msync=False):
        dirty = {sector for sector in self.dirty if sector < self.size}
        may_save_all = is_msync and len({at // ROUNDING for at in dirty & self.written}) <= 1
        for sector in list(self.dirty):
            if sectors is None or sector in sectors:
                self.saved[sector] = self.dirty.pop(sector)
                self.versions.pop(sector, None)
                self.written.discard(sector)
            elif may_save_all or sector // ROUNDING in {at // ROUNDING for at in sectors}:
                self.saved[sector] |= self.dirty[sector] | self.versions[sector]
            else:
                self.notes.add("range")
        self._allocate()
        self.greatest_size = max(self.greatest_size, self.size)
        if self.dropped:
            self.notes.add("retry")
        elif sectors is None:
            self.least_size = self.greatest_size = self.size
            self.notes, self.truncated_bytes, self.ordered_pages = set(), set(), set()
            self.is_written_early = False

    def _fail_sync(self):
        for sector, versions in self.versions.items():
            if self.is_written_early or self._is_ordered(sector):
                self.saved[sector] |= versions
        for sector in self.dirty:
            self.saved[sector] |= {0} & self.versions[sector]
        self.dropped |= self.dirty.keys()
        self.dirty, self.versions = {}, defaultdict(set)
        self._allocate()
        self.greatest_size = max(self.greatest_size, self.size)

    def _report_old_error(self):
        for sector, dirty in self.dirty.items():
            self.saved[sector] |= dirty
        self._allocate()
        self.greatest_size = max(self.greatest_size, self.size)

    def _allocate(self):
        self.was_synced |= bool(self.memory)
        self.old_pages |= self.new_pages.keys()
        self.new_pages.clear()

    def _replace(self, is_committed):
        self.notes.add("replaces")
        self.is_written_early |= self.is_ordered
        if self.is_ordered and is_committed and not (self.was_synced or self.is_preallocated):
            for sector, dirty in self.dirty.items():
                self.saved[sector], self.versions[sector] = set(dirty), set(dirty)
