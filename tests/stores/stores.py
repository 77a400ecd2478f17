"""The stores, and the commands of their drivers."""

import ctypes.util
import functools
import sys
from dataclasses import dataclass
from pathlib import Path

SERVE = Path(__file__).resolve().parent / "drivers/serve.py"


@dataclass(frozen=True)
class Store:
    name: str
    modes: tuple[str, ...]
    library: str | None = None
    # The driver, if it is not serve.py.
    binary: Path | None = None
    # Whether a second process can read the store, and whether it has to see the latest writes.
    has_reader: bool = True
    is_reader_current: bool = True
    syncs: bool = True

    def command(self, role, mode):
        arguments = [role, mode, "sync" if self.syncs else "nosync"]
        if self.binary:
            return [self.binary, *arguments]
        library = find_library(self.library) if self.library else "-"
        return [sys.executable, "-BES", SERVE, self.name, library, *arguments]


def all_stores(bbolt):
    return [
        Store("sqlite", ("wal", "delete")),
        Store("lmdb", ("write", "writemap"), library="lmdb"),
        # A secondary instance reads files that the primary may be replacing.
        Store("rocksdb", ("default",), library="rocksdb", is_reader_current=False),
        Store("bbolt", ("freelist", "nofreelist"), binary=bbolt, has_reader=False),
    ]


@functools.cache
def find_library(name):
    missing = f"lib{name} is missing; install it with `tools/setup.sh stores`"
    return ctypes.util.find_library(name) or sys.exit(missing)
