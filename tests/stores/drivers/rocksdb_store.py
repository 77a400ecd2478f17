"""RocksDB through its C API. A small write buffer makes it flush and compact all the time."""

import os
from ctypes import CDLL, byref, c_bool, c_char_p, c_size_t, c_void_p, string_at

from errors import Corrupt, Fatal

WRITE_BUFFER = 64 << 10


class Store:
    def __init__(self, library, directory, _mode, is_reader, syncs):
        self.lib = CDLL(library)
        self.lib.rocksdb_iter_valid.restype = c_bool
        options = self.call("options_create")
        self.call("options_set_create_if_missing", options, not os.listdir(directory))
        self.call("options_set_write_buffer_size", options, c_size_t(WRITE_BUFFER))
        self.call("options_set_max_file_opening_threads", options, 1)
        self.reading, self.writing = (
            self.call("readoptions_create"),
            self.call("writeoptions_create"),
        )
        self.call("writeoptions_set_sync", self.writing, syncs)
        if is_reader:
            self.db = self.checked("open_as_secondary", options, directory.encode(), b"secondary")
        else:
            self.db = self.checked("open", options, directory.encode())

    def put(self, key, value):
        self.checked("put", self.db, self.writing, key, size_of(key), value, size_of(value))

    def read(self):
        """An iterator verifies the checksum of each block."""
        iterator, pairs = self.call("create_iterator", self.db, self.reading), []
        try:
            self.call("iter_seek_to_first", iterator)
            while self.lib.rocksdb_iter_valid(iterator):
                pairs.append((self.bytes("iter_key", iterator), self.bytes("iter_value", iterator)))
                self.call("iter_next", iterator)
            self.checked("iter_get_error", iterator)
        finally:
            self.call("iter_destroy", iterator)
        return pairs

    def close(self):
        self.call("close", self.db)

    def call(self, name, *arguments):
        function = getattr(self.lib, f"rocksdb_{name}")
        function.restype = c_void_p
        return c_void_p(function(*arguments))

    def bytes(self, name, iterator):
        size = c_size_t()
        return string_at(self.call(name, iterator, byref(size)), size.value)

    def checked(self, name, *arguments):
        """After a failed write RocksDB is read-only until it is opened again."""
        error = c_char_p()
        result = self.call(name, *arguments, byref(error))
        if error.value:
            message = error.value.decode(errors="replace")
            raise (Corrupt if message.startswith("Corruption") else Fatal)(message)
        return result


def size_of(data):
    return c_size_t(len(data))
