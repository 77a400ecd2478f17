"""The writes to one store, and the checker of what is read from it."""

import zlib
from collections import defaultdict
from dataclasses import dataclass

LOST = "lost write"
INVENTED = "value that was never written"
CORRUPT = "failed integrity check"
UNUSABLE = "store that cannot be opened or used"

# Repetitions of 8 bytes: within a sector, within a page, and several pages.
COUNTS = (4, 30, 200, 700, 2000)


class Accusation(Exception):
    def __init__(self, kind, evidence):
        super().__init__(f"{kind}: {evidence}")
        self.kind = kind


@dataclass
class Write:
    number: int
    request: str
    checksum: int
    is_acknowledged: bool = False


class History:
    def __init__(self, random):
        self.random, self.writes, self.count = random, defaultdict(list), 0

    def next_write(self):
        """Half of the writes replace a value. No two have the same one."""
        self.count += 1
        is_new = not self.writes or self.random.random() < 0.5
        key = f"{self.random.getrandbits(32):08x}" if is_new else self.random.choice([*self.writes])
        text, count = f"{self.count:07};", self.random.choice(COUNTS)
        write = Write(self.count, f"put {key} {text} {count}", zlib.crc32(text.encode() * count))
        self.writes[key].append(write)
        return write

    def check(self, pairs, may_be_stale=False):
        """Checks the text of a response to `read`.

        Each key needs its last acknowledged value or a later one: a write that has failed or has
        no response may take effect.
        """
        found = {}
        for pair in pairs.split():
            key, checksum = pair.split("=")
            key = bytes.fromhex(key).decode(errors="replace")
            numbers = {write.checksum: write.number for write in self.writes.get(key, [])}
            if int(checksum) not in numbers:
                raise Accusation(INVENTED, f"key {key!r} has the checksum {checksum}")
            found[key] = numbers[int(checksum)]
        lost = sorted(
            write.number
            for key, writes in self.writes.items()
            for write in writes
            if write.is_acknowledged and write.number > found.get(key, 0)
        )
        if lost and not may_be_stale:
            evidence = f"{len(lost)} of {self.count}, from number {lost[0]} to {lost[-1]}"
            raise Accusation(LOST, evidence)
