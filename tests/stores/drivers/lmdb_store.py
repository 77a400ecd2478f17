"""LMDB through its C API. It writes with system calls (mode `write`) or to memory (`writemap`)."""

from ctypes import CDLL, Structure, byref, c_char_p, c_size_t, c_uint, c_void_p, cast, string_at

from errors import Corrupt, Fatal, StoreError

# From lmdb.h.
NOSYNC, RDONLY, WRITEMAP = 0x10000, 0x20000, 0x80000
NEXT = 8
NOTFOUND, PAGE_NOTFOUND, CORRUPTED, PANIC, INVALID = -30798, -30797, -30796, -30795, -30793

ERRORS = {PAGE_NOTFOUND: Corrupt, CORRUPTED: Corrupt, INVALID: Corrupt, PANIC: Fatal}
MAP_SIZE = 32 << 20


class Value(Structure):
    _fields_ = [("size", c_size_t), ("data", c_void_p)]

    @classmethod
    def of(cls, data):
        return cls(len(data), cast(data, c_void_p))

    def __bytes__(self):
        return string_at(self.data, self.size)


class Statistics(Structure):
    _fields_ = [("page_size_and_depth", c_uint * 2), ("pages", c_size_t * 3), ("entries", c_size_t)]


class Store:
    def __init__(self, library, directory, mode, is_reader, syncs):
        self.lib, self.env = CDLL(library), c_void_p()
        self.lib.mdb_strerror.restype = c_char_p
        flags = (0 if syncs else NOSYNC) | (WRITEMAP if mode == "writemap" else 0)
        self.call("env_create", byref(self.env))
        self.call("env_set_mapsize", self.env, c_size_t(MAP_SIZE))
        self.call("env_open", self.env, directory.encode(), RDONLY if is_reader else flags, 0o600)

    def put(self, key, value):
        transaction, database = self.begin(0)
        try:
            self.call("put", transaction, database, byref(Value.of(key)), byref(Value.of(value)), 0)
        except StoreError:
            self.lib.mdb_txn_abort(transaction)
            raise
        # This frees the transaction also after an error.
        self.call("txn_commit", transaction)

    def read(self):
        """LMDB has no integrity check, so this checks the order and the number of the keys."""
        transaction, database = self.begin(RDONLY)
        cursor, key, value, statistics, pairs = c_void_p(), Value(), Value(), Statistics(), []
        try:
            self.call("stat", transaction, database, byref(statistics))
            self.call("cursor_open", transaction, database, byref(cursor))
            while self.call("cursor_get", cursor, byref(key), byref(value), NEXT, end=NOTFOUND):
                if pairs and pairs[-1][0] >= bytes(key):
                    raise Corrupt("the keys are not in order")
                pairs.append((bytes(key), bytes(value)))
        finally:
            self.lib.mdb_cursor_close(cursor)
            self.lib.mdb_txn_abort(transaction)
        if len(pairs) != statistics.entries:
            raise Corrupt(f"the tree has {len(pairs)} of {statistics.entries} entries")
        return pairs

    def close(self):
        self.lib.mdb_env_close(self.env)

    def begin(self, flags):
        transaction, database = c_void_p(), c_uint()
        self.call("txn_begin", self.env, None, flags, byref(transaction))
        self.call("dbi_open", transaction, None, 0, byref(database))
        return transaction, database

    def call(self, function, *arguments, end=None):
        """Returns False for the code `end`, and raises all other errors."""
        code = getattr(self.lib, f"mdb_{function}")(*arguments)
        if code not in (0, end):
            raise ERRORS.get(code, StoreError)(
                f"{function}: {self.lib.mdb_strerror(code).decode()}"
            )
        return code == 0
