"""Evaluates each line of its input, and prints the result as JSON, or the name of the error."""

import ctypes, errno, json, mmap, os, platform, struct, subprocess, sys, threading, time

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


def read_from_disk(name):
    with open(name, "rb") as file:
        file.read()
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return read(name)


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
    while seconds > 0:
        before, last = last, right()
        # A stall of the machine uses up only a part of the time.
        seconds -= min(last - before, 0.3)
        pauses += last - before > 0.03
    return (time.process_time() - used) / (last - began), pauses


WALL, MONOTONIC = time.CLOCK_REALTIME, time.CLOCK_MONOTONIC


def call(name, *args):
    """A system call. The numbers are those of x86-64 and of arm64."""
    numbers = {"futex": (202, 98), "timer_create": (222, 107), "timer_settime": (223, 110)}
    number = numbers[name][platform.machine() == "aarch64"] if name in numbers else name
    return libc.syscall(*(ctypes.c_long(it) if type(it) is int else it for it in (number, *args)))


def buffer(form, *values):
    return ctypes.create_string_buffer(struct.pack(form, *values))


def deadline(clock, seconds, before=0):
    """A timespec, after some zeros."""
    then = time.clock_gettime_ns(clock) + int(seconds * 1e9)
    return buffer(f"{before}xqq", *divmod(then, 10**9))


def by_futex(clock, seconds, until=None):
    operation = 137 | (256 if clock == WALL else 0)
    call("futex", buffer("i", 0), operation, 0, until or deadline(clock, seconds), 0, -1)


def by_futex_waitv(clock, seconds):
    word = buffer("i", 0)
    call(449, buffer("QQII", 0, ctypes.addressof(word), 130, 0), 1, 0, deadline(clock, seconds), clock)


def by_lock_pi(clock, seconds):
    owner = threading.Thread(target=(done := threading.Event()).wait)
    owner.start()
    operation = 134 if clock == WALL else 141
    call("futex", buffer("i", owner.native_id), operation, 0, deadline(clock, seconds))
    done.set()


def timerfd(clock, setting):
    timer = libc.timerfd_create(clock, 0)
    assert libc.timerfd_settime(timer, 1, setting, None) == 0
    return timer


def by_timerfd(clock, seconds):
    os.read(timerfd(clock, deadline(clock, seconds, 16)), 8)


def by_timer(clock, seconds):
    """The signal is SIGUSR1, for this thread."""
    libc.sigprocmask(0, signals := buffer("Q120x", 1 << 9), None)
    event, timer = buffer("Qiii44x", 0, 10, 4, threading.get_native_id()), ctypes.c_int()
    assert call("timer_create", clock, event, ctypes.byref(timer)) == 0
    assert call("timer_settime", timer.value, 1, deadline(clock, seconds, 16), 0) == 0
    libc.sigwaitinfo(signals, None)


def ring(flags=0):
    """An io_uring with one entry, and its parameters."""
    fd = call(425, 1, parameters := buffer("8xI108x", flags))
    assert fd >= 0, "io_uring is not available"
    return fd, parameters


def by_io_uring(clock, seconds):
    (fd, parameters), until = ring(), deadline(clock, seconds)
    timeout = struct.pack("B15xQII", 11, ctypes.addressof(until), 1, 9 if clock == WALL else 1)
    mmap.mmap(fd, 64, offset=0x10000000)[:32] = timeout
    struct.pack_into("I", mmap.mmap(fd, 64), struct.unpack_from("I", parameters, 44)[0], 1)
    assert call(426, fd, 1, 1, 1, 0, 0) == 1


def start(work):
    """Returns a new thread, once it waits in the kernel."""
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    status = f"/proc/self/task/{thread.native_id}/syscall"
    # The third field is the operation of `by_futex`, and the fifth its deadline.
    while not ((now := read(status).split())[2:3] in ([b"0x89"], [b"0x189"]) and now[4] != b"0x0"):
        time.sleep(0.01)
    return thread


def lasts(thread, seconds):
    """Whether a thread still runs after this time."""
    thread.join(seconds)
    return thread.is_alive()


first = ahead()
for line in sys.stdin:
    try:
        result = eval(line)
    except OSError as error:
        result = errno.errorcode[error.errno]
    print(json.dumps(result), flush=True)
