"""The file operations of a test sequence, as the system calls of one process.

An operation is a tuple of a method's name and its arguments, such as `("write", 3, 0, 512, 7)`.
Descriptors and mappings have small numbers of their own. An operation on a number that is not in
use is skipped, so every part of a sequence is a valid sequence.
"""

import ctypes
import errno
import mmap
import os
import re
import stat
from typing import NamedTuple

SECTOR = 512
PAGE = 4096
PER_PAGE = PAGE // SECTOR
# Sequences use the start of a file, and a region that no sync of a range near the start reaches.
FAR = 4 << 20
MAPPED = FAR + (1 << 20)
SKIPPED = "skipped"

ON_MAPPING = {"store", "load", "msync", "munmap"}
ON_DESCRIPTOR = {
    *("close", "read", "write", "truncate", "fallocate", "fsync", "fdatasync", "syncfs"),
    *("sync_file_range", "mmap", "dontneed", "fstat", "linkat"),
}

AT_FDCWD, AT_SYMLINK_FOLLOW, MS_SYNC, SYNC_FILE_RANGE_ALL = -100, 0x400, 4, 7
FALLOCATE_MODES = {"extend": 0, "keep_size": 1, "punch": 3, "zero": 16}
RENAME_FLAGS = {"replace": 0, "noreplace": 1, "exchange": 2}
# `utimes` sets times below this one, and the kernel sets later ones.
RECENT = 1_000_000

LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.mmap.restype = ctypes.c_long


class Failed(NamedTuple):
    """The result of a call that has failed. A failed write also has the file's size after it."""

    error: str
    size: int | None = None


class Mapping(NamedTuple):
    address: int
    # An O_PATH descriptor, which does not keep the file open.
    file: int


def is_io_error(result):
    return isinstance(result, Failed) and result.error in ("EIO", "EROFS", "EFAULT")


def libc(name, *arguments):
    """Calls a function that Python does not offer. Raises OSError."""
    values = [ctypes.c_long(value) if isinstance(value, int) else value for value in arguments]
    result = getattr(LIBC, name)(*values)
    if result == -1:
        raise OSError(ctypes.get_errno(), name)
    return result


def runs(data):
    """Run-length encoding: a list of (byte, count)."""
    encoded = []
    for start in range(0, len(data), PAGE):
        page = data[start : start + PAGE]
        is_uniform = page == page[:1] * len(page)
        parts = [page] if is_uniform else (run[0] for run in re.finditer(rb"(?s)(.)\1*", page))
        for part in parts:
            before = encoded.pop()[1] if encoded and encoded[-1][0] == part[0] else 0
            encoded.append((part[0], before + len(part)))
    return encoded


def attributes(status):
    """The part of a `stat` that two file systems have to agree on."""
    times = [time if time < RECENT else "recent" for time in (status.st_mtime, status.st_ctime)]
    size = None if stat.S_ISDIR(status.st_mode) else status.st_size
    return stat.filemode(status.st_mode), status.st_nlink, status.st_gid, size, *times


class Operations:
    """Carries out operations in the working directory."""

    def __init__(self):
        self.descriptors = {}
        self.direct = set()
        self.mappings = {}
        # The kernel copies between this file and a mapping, so a bad page is EFAULT, not SIGBUS.
        self.scratch = libc("memfd_create", b"scratch", 0)

    def apply(self, name, *arguments):
        """Returns the operation's result, `Failed` or `SKIPPED`."""
        if name in ON_DESCRIPTOR and arguments[0] not in self.descriptors:
            return SKIPPED
        if name in ON_MAPPING and arguments[0] not in self.mappings:
            return SKIPPED
        try:
            return getattr(self, name)(*arguments)
        except OSError as error:
            size = os.fstat(self.descriptors[arguments[0]]).st_size if name == "write" else None
            return Failed(errno.errorcode[error.errno], size)

    def open(self, number, path, flags, mode):
        if number in self.descriptors:
            return SKIPPED
        bits = 0
        for flag in flags.split("|"):
            bits |= getattr(os, f"O_{flag}")
        self.descriptors[number] = os.open(path, bits, mode)
        if bits & os.O_DIRECT:
            self.direct.add(number)
        return None

    def close(self, number):
        self.direct.discard(number)
        os.close(self.descriptors.pop(number))

    def read(self, number, offset, length):
        offset, buffer = self._buffer(number, offset, length)
        descriptor = self.descriptors[number]
        count = os.preadv(descriptor, [buffer], offset)
        data = buffer[:count]
        # A read also ends before a page that has an error. Only the next one reports that.
        if count < len(buffer) and offset + count < os.fstat(descriptor).st_size:
            os.preadv(descriptor, [buffer], offset + count)
        return runs(data)

    def write(self, number, offset, length, byte):
        """Returns the offsets at which the data begins and ends."""
        offset, buffer = self._buffer(number, offset, length)
        buffer.write(bytes([byte]) * len(buffer))
        os.lseek(self.descriptors[number], offset, os.SEEK_SET)
        count = os.write(self.descriptors[number], buffer)
        end = os.lseek(self.descriptors[number], 0, os.SEEK_CUR)
        return end - count, end

    def truncate(self, number, size):
        os.ftruncate(self.descriptors[number], size)

    def fallocate(self, number, mode, offset, length):
        libc("fallocate", self.descriptors[number], FALLOCATE_MODES[mode], offset, length)

    def fsync(self, number):
        os.fsync(self.descriptors[number])

    def fdatasync(self, number):
        os.fdatasync(self.descriptors[number])

    def syncfs(self, number):
        libc("syncfs", self.descriptors[number])

    def sync_file_range(self, number):
        libc("sync_file_range", self.descriptors[number], 0, 0, SYNC_FILE_RANGE_ALL)

    def dontneed(self, number):
        os.posix_fadvise(self.descriptors[number], 0, 0, os.POSIX_FADV_DONTNEED)

    def fstat(self, number):
        return attributes(os.fstat(self.descriptors[number]))

    def linkat(self, number, path):
        source = b"/proc/self/fd/%d" % self.descriptors[number]
        libc("linkat", AT_FDCWD, source, AT_FDCWD, path.encode(), AT_SYMLINK_FOLLOW)

    def mmap(self, number):
        if number in self.mappings:
            return SKIPPED
        descriptor, access = self.descriptors[number], mmap.PROT_READ | mmap.PROT_WRITE
        address = libc("mmap", 0, MAPPED, access, mmap.MAP_SHARED, descriptor, 0)
        self.mappings[number] = Mapping(address, os.open(f"/proc/self/fd/{descriptor}", os.O_PATH))
        return None

    def store(self, number, offset, length, byte):
        """Returns the offsets at which the data begins and ends."""
        if not (length := self._within_file(number, offset, length)):
            return SKIPPED
        os.pwrite(self.scratch, bytes([byte]) * length, 0)
        address = self.mappings[number].address + offset
        return offset, offset + libc("pread", self.scratch, address, length, 0)

    def load(self, number, offset, length):
        if not (length := self._within_file(number, offset, length)):
            return SKIPPED
        count = libc("pwrite", self.scratch, self.mappings[number].address + offset, length, 0)
        return runs(os.pread(self.scratch, count, 0))

    def msync(self, number, offset, length):
        address = self.mappings[number].address + offset
        libc("msync", address - offset % PAGE, length + offset % PAGE, MS_SYNC)

    def munmap(self, number):
        mapping = self.mappings.pop(number)
        libc("munmap", mapping.address, MAPPED)
        os.close(mapping.file)

    def sync(self, path, call):
        """Opens a file or directory, calls `fsync` or `syncfs`, and closes it."""
        self.descriptors[path] = os.open(path, os.O_RDONLY)
        try:
            getattr(self, call)(path)
        finally:
            self.close(path)

    def rename(self, old, new, how):
        libc("renameat2", AT_FDCWD, old.encode(), AT_FDCWD, new.encode(), RENAME_FLAGS[how])

    def link(self, old, new):
        os.link(old, new, follow_symlinks=False)

    def symlink(self, target, path):
        os.symlink(target, path)

    def unlink(self, path):
        os.unlink(path)

    def mkdir(self, path, mode):
        os.mkdir(path, mode)

    def rmdir(self, path):
        os.rmdir(path)

    def chmod(self, path, mode):
        os.chmod(path, mode)

    def chgrp(self, path, group):
        os.chown(path, -1, group, follow_symlinks=False)

    def utimes(self, path, time):
        os.utime(path, (time, time), follow_symlinks=False)

    def stat(self, path):
        return attributes(os.lstat(path))

    def scan(self, directory=""):
        """Returns the mode and the contents for each path. A directory's contents are None."""
        found = {}
        for name in sorted(os.listdir(directory or ".")):
            path = directory + name
            mode = os.lstat(path).st_mode
            if stat.S_ISDIR(mode):
                found |= {path: (stat.S_IMODE(mode), None)} | self.scan(path + "/")
            elif stat.S_ISLNK(mode):
                found[path] = stat.S_IMODE(mode), os.readlink(path)
            else:
                with open(path, "rb") as file:
                    found[path] = stat.S_IMODE(mode), runs(file.read())
        return found

    def _buffer(self, number, offset, length):
        """Aligns direct I/O, since raftq does not check its alignment."""
        if number in self.direct:
            offset, length = offset - offset % SECTOR, length + -length % SECTOR
        return offset, mmap.mmap(-1, length)

    def _within_file(self, number, offset, length):
        """POSIX does not define the contents of a mapping beyond the end of its file."""
        size = os.fstat(self.mappings[number].file).st_size
        return max(0, min(offset + length, size, MAPPED) - offset)
