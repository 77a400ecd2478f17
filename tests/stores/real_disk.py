"""The disk to compare with: an ext4 with default options, whose device really fails.

    store -> ext4 -> loop device -> image -> outer ext4 -> loop device -> a file in memory

- Errors: the image is immutable, so the loop device fails all writes. For `one error`, that lasts
  until the store reports one.
- Power failure: EXT4_IOC_SHUTDOWN without a flush. If it is torn, some pages are written first.
- Full: a file takes all free space.

The outer ext4 is there because tmpfs lets an open file be written even if it is immutable. Hangs,
holds and delays are left out: without them, the crash still comes at a random moment.
"""

import contextlib
import ctypes
import errno
import fcntl
import os
import struct
import subprocess
from pathlib import Path
from random import Random

from episodes import ERRORS

# From linux/fs.h and linux/ext4.h.
GET_FLAGS, SET_FLAGS, IMMUTABLE = 0x80086601, 0x40086602, 0x10
SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2
WRITE_AND_WAIT = 7

PAGE = 4096
SIZE = 512 << 20


class RealDisk:
    name = "real"

    def __init__(self, directory):
        self.directory, self.outer = directory / "data", directory / "outer"
        self.image, self.fault, self.filler = self.outer / "image", None, None
        self.directory.mkdir(parents=True)
        self.outer.mkdir()
        make_ext4(directory / "image", 2 * SIZE)
        mount(directory / "image", self.outer)
        self._check_failure()

    def close(self):
        run("umount", self.directory, self.outer)

    def format(self):
        if self.directory.is_mount():
            run("umount", self.directory)
        make_ext4(self.image, SIZE)
        mount(self.image, self.directory)

    def enter(self, command):
        return ["sh", "-c", 'kill -STOP $$ && exec "$@"', "sh", *command]

    def inject(self, fault, _seed):
        self.fault = fault.kind
        self._set_failing(self.fault in ERRORS)
        if self.fault == "full":
            self._fill()

    def notice_error(self):
        if self.fault == "one error":
            self._set_failing(False)

    def heal(self):
        self.fault = None
        self._set_failing(False)
        self._free()

    def lose_power(self, is_torn, seed):
        if is_torn:
            # A device whose flushes fail still takes writes.
            self._set_failing(self.fault in ERRORS and self.fault != "sync error")
            self._write_some_pages(Random(seed))
        self._free()
        with opened(self.directory) as root:
            # The ioctl would stop any other ext4 just as well.
            if image_of(root) != self.image:
                raise RuntimeError(f"{self.directory} is not on {self.image}")
            fcntl.ioctl(root, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        self._set_failing(False)
        run("umount", self.directory)
        mount(self.image, self.directory)
        return "the power has failed"

    def is_working(self):
        """False if ext4 has aborted its journal. Then every store fails, which proves nothing."""
        try:
            with opened(self.directory / "probe", os.O_WRONLY | os.O_CREAT) as probe:
                os.write(probe, b"probe")
                os.fsync(probe)
        except OSError:
            return False
        return True

    def is_blocking(self):
        return False

    def prepare(self):
        """Only raftq needs to know about the processes."""

    def adopt(self, _pids):
        """Only raftq needs to know about the processes."""

    def release(self):
        """No operation waits."""

    def _check_failure(self):
        self.format()
        works = self.is_working()
        self._set_failing(True)
        fails = not self.is_working()
        self._set_failing(False)
        if not (works and fails):
            raise RuntimeError("on this kernel, an immutable image does not fail its loop device")

    def _set_failing(self, is_failing):
        with opened(self.image) as image:
            (flags,) = struct.unpack("I", fcntl.ioctl(image, GET_FLAGS, bytes(4)))
            flags = flags | IMMUTABLE if is_failing else flags & ~IMMUTABLE
            fcntl.ioctl(image, SET_FLAGS, struct.pack("I", flags))

    def _fill(self):
        self.filler = os.open(self.directory, os.O_TMPFILE | os.O_WRONLY)
        size, step = 0, SIZE
        while step >= PAGE:
            try:
                os.posix_fallocate(self.filler, size, step)
                size += step
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                step //= 2

    def _free(self):
        if self.filler is not None:
            os.close(self.filler)
            self.filler = None

    def _write_some_pages(self, random):
        """Does what the kernel's write-back may do at any time."""
        write_range = ctypes.CDLL(None).sync_file_range
        write_range.argtypes = [ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint]
        for path in sorted((self.directory / "store").iterdir()):
            with opened(path) as file:
                for offset in range(0, os.fstat(file).st_size, PAGE):
                    if random.random() < 0.5:
                        write_range(file, offset, PAGE, WRITE_AND_WAIT)


def image_of(descriptor):
    """The file behind the loop device that has this open file."""
    device = os.fstat(descriptor).st_dev
    loop = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop")
    return Path((loop / "backing_file").read_text().strip())


def make_ext4(image, size):
    with open(image, "wb") as file:
        file.truncate(size)
    run("mkfs.ext4", "-qF", "-b4096", "-m0", "-Jsize=16", image)


def mount(image, directory):
    run("mount", "-t", "ext4", "-o", "loop,noatime,noinit_itable", image, directory)


def run(*command):
    subprocess.run(command, check=True)


@contextlib.contextmanager
def opened(path, flags=os.O_RDONLY):
    descriptor = os.open(path, flags)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
