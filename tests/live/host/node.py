"""Evaluates each line of its input, and prints the result as JSON, or the name of the error."""

import ctypes, errno, json, mmap, os, platform, subprocess, sys, time

libc = ctypes.CDLL(None)
libc.time.restype = ctypes.c_long


def append(name, data, sync=True):
    with open(name, "ab", buffering=0) as file:
        while data:
            data = data[file.write(data) :]
        if sync:
            os.fsync(file.fileno())
    return "ok"


def read(name):
    with open(name, "rb") as file:
        return file.read()


def right():
    """A clock that no fault changes."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def took(work):
    began = right()
    work()
    return right() - began


def ahead(clock=time.time):
    """How far a clock is ahead of the right one. The quickest of some readings counts."""
    readings = [(right(), clock(), right()) for _ in range(5)]
    before, shown, _ = min(readings, key=lambda it: it[2] - it[0])
    return shown - before


def of_libc():
    both = (ctypes.c_long * 2)()
    libc.gettimeofday(both, None)
    return both[0] + both[1] / 1e6


def of_kernel():
    both = (ctypes.c_long * 2)()
    libc.syscall({"x86_64": 228, "aarch64": 113}[platform.machine()], 0, both)
    return both[0] + both[1] / 1e9


def spin(seconds):
    """Works for some time. Returns its share of a processor, and the pauses above 30 ms."""
    used, pauses = time.process_time(), 0
    began = last = right()
    while last < began + seconds:
        before, last = last, right()
        pauses += last - before > 0.03
    return (time.process_time() - used) / (last - began), pauses


first = ahead()
for line in sys.stdin:
    try:
        result = eval(line)
    except OSError as error:
        result = errno.errorcode[error.errno]
    print(json.dumps(result), flush=True)
