"""serve.py STORE LIBRARY ROLE MODE sync|nosync: opens the store in ./store, and serves requests.

ROLE is `creator`, `writer` or `reader`. The first response is that of opening the store.

    put KEY TEXT COUNT    ok            the value is COUNT times TEXT
    read                  ok KEY=CRC32 KEY=CRC32 ...    after the store's integrity check

The keys of `read` are in hexadecimal. Other responses are `error MESSAGE` and `corrupt MESSAGE`.
The process exits if the store has to be opened again. ../bbolt/main.go has the same protocol.
"""

import os
import sys
import zlib

from errors import Corrupt, Fatal, StoreError

DIRECTORY = "store"


def main():
    name, library, role, mode, sync = sys.argv[1:]
    try:
        if role == "creator":
            os.mkdir(DIRECTORY)
        store = __import__(f"{name}_store").Store(
            library, DIRECTORY, mode, is_reader=role == "reader", syncs=sync == "sync"
        )
        if role == "creator":
            sync_directory(DIRECTORY)
            sync_directory(".")
    except (StoreError, OSError) as error:
        return report(error)
    print("ok", flush=True)
    for line in sys.stdin.buffer:
        try:
            print(respond(store, *line.split()), flush=True)
        except Fatal as error:
            report(error)
            break
        except StoreError as error:
            report(error)
    store.close()


def respond(store, request, key=None, text=None, count=None):
    if request == b"put":
        store.put(key, text * int(count))
        return "ok"
    return " ".join(["ok", *(f"{key.hex()}={zlib.crc32(value)}" for key, value in store.read())])


def report(error):
    print("corrupt" if isinstance(error, Corrupt) else "error", *str(error).split(), flush=True)


def sync_directory(path):
    directory = os.open(path, os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


if __name__ == "__main__":
    main()
