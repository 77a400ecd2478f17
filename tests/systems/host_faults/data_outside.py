"""A node of `data_outside_generated.rs`, with a file outside its disk.

node SETUP PROGRAM...  rewrites its settings, starts a server for orders, and becomes PROGRAM
tell ORDER...          lets that server do something with the file
"""

import ctypes
import json
import mmap
import os
import socket
import sys
import tempfile
import time
from pathlib import Path

ADDRESS = "\0orders"
NOBODY = 65534
CLONE_NEWNS = 0x20000
kept = []


def obey(order, path, line):
    if order == "append":
        with path.open("ab") as file:
            file.write(line)
    elif order == "append_and_keep_open":
        kept.append(os.open(path, os.O_RDWR | os.O_APPEND))
        os.write(kept[-1], line)
    elif order == "replace":
        new = path.with_suffix(".new")
        new.write_bytes(line * 2)
        new.rename(path)
    elif order == "read":
        path.read_bytes()
    elif order == "map_to_read":
        with path.open("rb") as file:
            mmap.mmap(file.fileno(), 1, access=mmap.ACCESS_READ).close()
    elif order in ("map_briefly", "map_and_change"):
        with path.open("r+b") as file:
            mapped = mmap.mmap(file.fileno(), 1)
        if order == "map_and_change":
            mapped[0] += 1
            kept.append(mapped)
    elif order == "scatter":
        for number in range(33_000):
            path.with_name(f"{number}.log").touch()
    else:
        make_name(order, path.with_name(f"term-{time.monotonic_ns()}"))


def make_name(order, new):
    started = new.with_name("started")
    if order == "link":
        new.symlink_to("n2")
    elif order == "relink":
        new.symlink_to(new.name)
        new.rename(new.with_name("vote"))
    elif order == "touch":
        new.touch()
    elif order == "write":
        new.write_text("yes")
    elif order == "mkdir":
        new.mkdir()
    elif order == "mkdir_deep":
        new.with_name("logs").joinpath("of", "start", new.name).mkdir()
    elif order == "touch_in_logs":
        new.with_name("logs").joinpath(new.name).touch()
    elif order == "touch_in_shm":
        Path("/dev/shm", new.name).touch()
    elif order == "remove_given":
        new.with_name("given").unlink()
    elif order == "rotate_log":
        new.with_suffix(".log.1").touch()
        new.symlink_to(new.with_suffix(".log.1"))
    elif order == "touch_briefly":
        new.touch()
        new.unlink()
    elif order == "write_nameless":
        with tempfile.TemporaryFile(dir=new.parent) as file:
            file.write(b"text")
    elif order == "unpack_library":
        new.with_suffix(".so").write_bytes(b"\0")
    elif order in ("remove", "touch_again", "set_attribute"):
        started.unlink(missing_ok=True)
        if order != "remove":
            started.touch()
        if order == "set_attribute":
            os.setxattr(started, "user.vote", b"n2")
    else:
        raise ValueError(order)


def obey_in_child(*arguments):
    if os.fork() == 0:
        obey(*arguments)
        os._exit(0)
    if os.wait()[1] != 0:
        raise OSError("the child has failed")


def make_usual_files(path, line):
    if not path.exists():
        path.write_bytes(line)
    path.with_name("started").touch()
    path.with_name("logs").joinpath("of", "start").mkdir(parents=True, exist_ok=True)


def serve(setup, ready):
    if setup["unshares"] and ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        raise OSError("unshare")
    if setup["is_nobody"]:
        os.setgid(NOBODY)
        os.setuid(NOBODY)
    path, line = Path(setup["file"]), b"a line\n"
    if setup["at_start"] is None:
        make_usual_files(path, line)
    for order in setup["at_start"] or []:
        obey(order, path, line)
    server = socket.socket(socket.AF_UNIX)
    server.bind(ADDRESS)
    server.listen()
    os.close(ready)
    while True:
        with server.accept()[0] as client:
            for order in client.recv(4096).decode().split():
                (obey_in_child if setup["forks"] else obey)(order, path, line)
            client.send(b"done")


def start(setup, program):
    for name, text in (("settings", "always the same"), ("node.pid", str(os.getpid()))):
        path = Path(setup["directory"], name)
        if path.exists():
            path.read_text()
        path.write_text(text)
    waiting, ready = os.pipe()
    if os.fork() == 0:
        serve(setup, ready)
    os.close(ready)
    os.read(waiting, 1)
    os.execv(program[0], program)


def tell(orders):
    client = socket.socket(socket.AF_UNIX)
    while client.connect_ex(ADDRESS) != 0:
        time.sleep(0.01)
    client.send(" ".join(orders).encode() + b"\n")
    sys.exit(client.recv(4) != b"done")


if sys.argv[1] == "node":
    start(json.loads(sys.argv[2]), sys.argv[3:])
else:
    tell(sys.argv[2:])
