"""SQLite, with a write-ahead log (mode `wal`) or a rollback journal (mode `delete`)."""

import sqlite3

from errors import Corrupt, StoreError


class Store:
    def __init__(self, _library, directory, mode, is_reader, syncs):
        try:
            self.db = sqlite3.connect(f"{directory}/db", isolation_level=None)
        except sqlite3.Error as error:
            raise StoreError(error) from error
        # Only `extra` syncs the removal of a rollback journal. With a log it is the same as `full`.
        self.execute(f"pragma synchronous = {'extra' if syncs else 'off'}")
        if not is_reader:
            self.execute(f"pragma journal_mode = {mode}")
            self.execute("pragma wal_autocheckpoint = 100")
            self.execute("create table if not exists pairs (key primary key, value)")

    def put(self, key, value):
        self.execute("replace into pairs values (?, ?)", key, value)

    def read(self):
        if (problems := self.execute("pragma integrity_check")) != [("ok",)]:
            raise Corrupt(problems[0][0])
        return self.execute("select cast(key as blob), cast(ifnull(value, '') as blob) from pairs")

    def close(self):
        self.db.close()

    def execute(self, statement, *values):
        """Each statement is a transaction, which SQLite rolls back after an error."""
        try:
            return self.db.execute(statement, values).fetchall()
        except sqlite3.Error as error:
            is_damaged = error.sqlite_errorname.startswith(("SQLITE_CORRUPT", "SQLITE_NOTADB"))
            kind = Corrupt if is_damaged else StoreError
            raise kind(f"{error.sqlite_errorname}: {error}") from error
