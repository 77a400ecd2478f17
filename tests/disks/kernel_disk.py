"""The reference: an ext4 with default options, whose device really fails.

Its loop device fails writes while the image is immutable. That needs an ext4 below the image, so
the image lies in a second one. The power fails by EXT4_IOC_SHUTDOWN.
"""

import fcntl
import os
import struct
import subprocess
from pathlib import Path

from operations import libc

MNT_DETACH = 2
EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2
FS_IOC_GETFLAGS, FS_IOC_SETFLAGS, IMMUTABLE = 0x80086601, 0x40086602, 0x10


class KernelDisk:
    """Has the methods of `RaftqDisk`. All kinds of disks are the same here, and so are errors."""

    namespace = "/proc/self/ns/mnt"

    def __init__(self, directory):
        self.directory, self.outer = directory / "data", directory / "outer"
        self.image = self.outer / "image"
        self.is_mounted = False
        self.directory.mkdir(parents=True)
        self.outer.mkdir()
        make_ext4(directory / "image", "256M")
        mount(directory / "image", self.outer)

    def close(self):
        self._unmount()
        # The loop device releases the image in the background.
        libc("umount2", bytes(self.outer), MNT_DETACH)

    def format(self, _kind):
        self._unmount()
        self.image.unlink(missing_ok=True)
        make_ext4(self.image, "64M")
        self._mount()
        (self.directory / "lost+found").rmdir()
        with Opened(self.directory, self.image) as root:
            os.fsync(root)

    def prepare(self):
        pass

    def adopt(self, _pids):
        pass

    def release(self):
        pass

    def fail(self, _what, _files):
        self._set_immutable(True)

    def heal(self):
        self._set_immutable(False)

    def lose_power(self, _torn_seed):
        with Opened(self.directory, self.image) as root:
            fcntl.ioctl(root, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        self.heal()
        self._unmount()
        self._mount()

    def has_aborted(self):
        """Whether a write of the journal has failed. Then ext4 refuses all changes."""
        try:
            os.setxattr(self.directory, "user.probe", b"")
        except OSError:
            return True
        return False

    def _mount(self):
        mount(self.image, self.directory)
        self.is_mounted = True

    def _unmount(self):
        if self.is_mounted:
            libc("umount", bytes(self.directory))
            self.is_mounted = False

    def _set_immutable(self, is_immutable):
        with Opened(self.image, self.outer.parent / "image") as image:
            (flags,) = struct.unpack("I", fcntl.ioctl(image, FS_IOC_GETFLAGS, bytes(4)))
            flags = flags | IMMUTABLE if is_immutable else flags & ~IMMUTABLE
            fcntl.ioctl(image, FS_IOC_SETFLAGS, struct.pack("I", flags))


class Opened:
    """A descriptor for ioctls that must reach no file system but the one in `image`."""

    def __init__(self, path, image):
        self.descriptor = os.open(path, os.O_RDONLY)
        device = os.fstat(self.descriptor).st_dev
        backing = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
        if not backing.exists() or not image.samefile(backing.read_text().strip()):
            raise RuntimeError(f"{path} is not in the image {image}")

    def __enter__(self):
        return self.descriptor

    def __exit__(self, *_):
        os.close(self.descriptor)


def make_ext4(image, size):
    options = ["-qF", "-Tdefault", "-b4096", "-Elazy_journal_init"]
    subprocess.run(["mkfs.ext4", *options, image, size], check=True, stdout=subprocess.DEVNULL)


def mount(image, directory):
    subprocess.run(["mount", "-text4", "-oloop,noinit_itable", image, directory], check=True)
