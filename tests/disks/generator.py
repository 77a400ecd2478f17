"""Random sequences of operations.

Each sequence has its own random subset of the operations and flags (Groce et al., "Swarm
Testing"), so that a few features meet often. The generator follows names, sizes and descriptors
roughly, so that most operations succeed.
"""

import posixpath
from dataclasses import dataclass

from node import PROCESSES, process_of
from operations import FAR, ON_DESCRIPTOR, ON_MAPPING, PAGE, RECENT, SECTOR

NUMBERS = range(6)
FILE_NAMES = ["f1", "f2", "f3"]
DIRECTORY_NAMES = ["d1", "d2", "d3"]

# The weight of each operation.
DATA = {
    "open": 4, "close": 1, "write": 8, "read": 3, "truncate": 2, "fallocate": 1,
    "fsync": 2, "fdatasync": 2, "syncfs": 0.3, "sync_file_range": 0.5, "dontneed": 1,
    "store": 5, "load": 3, "msync": 2, "munmap": 1, "kill": 0.5,
}
NAMES = {
    "create": 3, "mkdir": 3, "rmdir": 3, "rename": 5, "unlink": 1, "link": 1, "linkat": 0.5,
    "replace": 3, "sync": 3,
}
ATTRIBUTES = {"symlink": 2, "chmod": 1, "chgrp": 1, "utimes": 2, "stat": 4, "fstat": 3, "scan": 0.5}
ALWAYS = ["write", "open", "create", "mkdir", "rmdir", "rename", "sync"]
# The share of the sequences that use each flag of `open`.
FLAGS = {"APPEND": 0.25, "TRUNC": 0.3, "DSYNC": 0.4, "SYNC": 0.2, "DIRECT": 0.3, "TMPFILE": 0.15}


@dataclass
class File:
    size: int = 0


class Generator:
    """`extra` has the weights of operations besides those on data and names.

    If `is_wild`, offsets are unaligned, and some operations are invalid. Otherwise each file and
    directory has a mode of its own, and each write has its own byte: these identify them later.
    """

    def __init__(self, random, extra, is_wild=False):
        self.random, self.is_wild = random, is_wild
        self.sequence = []
        # A directory is None.
        self.paths = {}
        self.descriptors, self.mappings = {}, {}
        self.is_failing = False
        self.last_mode = self.last_byte = 0
        subject = random.choice([DATA, DATA, NAMES, DATA | NAMES])
        share = random.choice([0.3, 0.5, 0.8])
        self.has_data = subject is not NAMES
        self.weights = {name: weight for name, weight in subject.items() if random.random() < share}
        self.weights |= extra | {name: subject[name] for name in ALWAYS if name in subject}
        self.flags = [flag for flag, share in FLAGS.items() if random.random() < share]
        self.regions = [0, FAR] if random.random() < 0.5 else [0]
        # The directories that have changed, the latest last.
        self.changed = []
        # The directories that have had an entry.
        self.used = set()

    def populate(self):
        """Adds a few directories and files, and saves them."""
        has_names = bool(self.weights.keys() & NAMES.keys())
        for _ in range(self.random.randint(1, 3) if has_names else 0):
            self.mkdir()
        self.changed.clear()
        for _ in range(self.random.randint(1, 3 if has_names else 2)):
            self.create()
        self.emit("sync", ".", "syncfs")

    def extend(self, count):
        for name in self.random.choices(list(self.weights), self.weights.values(), k=count):
            if name in ON_DESCRIPTOR:
                self.on_descriptor(name, self.descriptor())
            elif name in ON_MAPPING:
                self.on_mapping(name, self.mapping())
            else:
                getattr(self, name)()

    def emit(self, *operation):
        self.sequence.append(operation)
        if operation[0] in ("mkdir", "rmdir", "rename", "unlink"):
            self.changed.append(posixpath.dirname(operation[1]) or ".")
        if operation[0] == "mkdir":
            self.changed.append(operation[1])

    # Operations on data

    def open(self, path=None):
        flags = [flag for flag in self.flags if self.random.random() < 0.4]
        if "DIRECT" in flags and "APPEND" in flags and self.is_wild:
            flags.remove("APPEND")
        access = self.random.choice(["RDWR"] * 8 + ["RDONLY", "WRONLY"]) if self.is_wild else "RDWR"
        if "TMPFILE" in flags:
            path, file = self.directory(), File()
        else:
            path = path or self.existing(self.files()) or self.new_path(FILE_NAMES)
            file = self.paths.setdefault(path, File()) or File()
            flags.append("CREAT")
        if "TRUNC" in flags:
            file.size = 0
        if self.is_wild and self.chance(0.1):
            flags.append(self.random.choice(["EXCL", "NOFOLLOW", "DIRECTORY"]))
        number = self.free_number()
        self.descriptors[number] = file
        self.emit("open", number, path, "|".join([access, *flags]), self.mode())
        return number

    def create(self):
        """Writes a whole file."""
        number, path = self.free_number(), self.new_path(FILE_NAMES)
        file = self.paths.setdefault(path, File()) or File()
        file.size = self.random.choice([1, 3, 8, 16, 24]) * SECTOR
        self.emit("open", number, path, "WRONLY|CREAT|TRUNC", self.mode())
        self.emit("write", number, 0, file.size, self.byte())
        self.emit("close", number)
        return path

    def on_descriptor(self, name, number):
        file, arguments = self.descriptors[number], []
        offset, length = self.extent(file)
        if name == "write":
            offset = file.size if self.chance(0.25) else offset
            file.size = max(file.size, offset + length)
            arguments = [offset, length, self.byte()]
        elif name == "read":
            arguments = [offset, length] if self.chance(0.5) else [0, 8 * PAGE]
        elif name == "truncate":
            file.size = 0 if self.chance(0.3) else offset
            arguments = [file.size]
        elif name == "fallocate":
            mode = self.random.choice(["extend", "keep_size", "punch", "punch", "zero"])
            arguments = [mode, offset, length]
        elif name == "linkat":
            arguments = [self.new_path(FILE_NAMES)]
            self.paths.setdefault(arguments[0], file)
        elif name == "close":
            del self.descriptors[number]
        self.emit(name, number, *arguments)

    def on_mapping(self, name, number):
        offset, length = self.extent(self.mappings[number])
        if name == "munmap":
            del self.mappings[number]
            self.emit(name, number)
        elif name == "store":
            self.emit(name, number, offset, length, self.byte())
        else:
            self.emit(name, number, *((offset, length) if self.chance(0.5) else (0, 8 * PAGE)))

    # Operations on names

    def mkdir(self):
        path = self.new_path(DIRECTORY_NAMES)
        self.paths.setdefault(path, None)
        self.emit("mkdir", path, self.mode())

    def rmdir(self):
        empty = [path for path in self.directories() if self.below(path) == [path]]
        emptied = [path for path in empty if path in self.used]
        empty = emptied if emptied or self.chance(0.6) else empty
        if path := self.existing(empty):
            self.paths.pop(path, None)
            self.emit("rmdir", path)

    def unlink(self):
        if path := self.existing(self.files()):
            self.paths.pop(path, None)
            self.emit("unlink", path)

    def link(self):
        if old := self.existing(self.files()):
            new = self.new_path(FILE_NAMES)
            self.paths.setdefault(new, self.paths.get(old, File()))
            self.emit("link", old, new)

    def rename(self):
        is_file = self.chance(0.75)
        peers = self.files() if is_file else self.directories()
        if not (old := self.existing(peers)):
            return
        how = self.random.choice(["replace"] * 6 + ["noreplace", "exchange"])
        if how == "exchange" or self.chance(0.3):
            new = self.existing([path for path in peers if path != old]) or old
        else:
            new = self.new_path(FILE_NAMES if is_file else DIRECTORY_NAMES)
        self.emit("rename", old, new, how)
        is_nested = f"{new}/".startswith(f"{old}/") or old.startswith(f"{new}/")
        is_refused = len(self.below(new)) > {"replace": 1, "noreplace": 0}.get(how, len(self.paths))
        if not is_nested and not is_refused:
            moved, replaced = self.take(old, new), self.take(new, old)
            self.paths |= moved | (replaced if how == "exchange" else {})

    def replace(self):
        """Writes a new file, and renames it over an old one."""
        old, new = self.existing(self.files()), self.create()
        if old and self.paths.get(old) and self.paths[new]:
            self.paths[old] = self.paths.pop(new)
            self.emit("rename", new, old, "replace")

    def sync(self):
        file = self.existing(self.files()) if self.chance(0.25) else None
        self.emit("sync", file or self.directory(), "fsync")

    # Operations on attributes

    def symlink(self):
        target, path = self.random.choice(FILE_NAMES + DIRECTORY_NAMES), self.new_path(FILE_NAMES)
        self.paths.setdefault(path, File())
        self.emit("symlink", target, path)

    def chmod(self):
        self.emit("chmod", self.any_path(), self.random.randrange(0o10000))

    def chgrp(self):
        self.emit("chgrp", self.any_path(), self.random.randrange(3))

    def utimes(self):
        self.emit("utimes", self.any_path(), self.random.randrange(RECENT))

    def stat(self):
        self.emit("stat", self.any_path())

    def scan(self):
        self.emit("scan")

    # Faults

    def kill(self, index=None):
        index = self.random.randrange(PROCESSES) if index is None else index
        for numbers in (self.descriptors, self.mappings):
            for number in [number for number in numbers if process_of(number) == index]:
                del numbers[number]
        self.emit("kill", index)

    def error(self):
        """Begins or ends a fault of writes or syncs."""
        self.is_failing = not self.is_failing
        if self.is_failing:
            self.emit("fail", self.random.choice(["write", "sync"]), None)
        else:
            self.emit("heal")

    def failed_sync(self):
        number = self.descriptor()
        self.emit("fail", "sync", "f?")
        self.emit(self.random.choice(["fsync", "fdatasync"]), number)
        self.emit("heal")
        self.is_failing = False

    def power_failure(self, is_torn=None):
        is_torn = self.chance(0.5) if is_torn is None else is_torn
        self.descriptors, self.mappings, self.is_failing = {}, {}, False
        self.emit("power_failure", self.random.randrange(1 << 32) if is_torn else None)

    # Arguments

    def chance(self, probability):
        return self.random.random() < probability

    def mode(self):
        self.last_mode += 1
        return self.last_mode

    def byte(self):
        self.last_byte = self.last_byte % 255 + 1
        return self.last_byte

    def extent(self, file):
        """An offset and a length, more often than not within the file."""
        unit = self.random.choice([SECTOR, PAGE, 1] if self.is_wild else [SECTOR, PAGE])
        span = min(file.size, 4 * PAGE) if self.chance(0.6) else 4 * PAGE
        offset = self.random.choice(self.regions) + self.random.randrange(span or 1) // unit * unit
        longest = 40 * PAGE if self.is_wild and self.chance(0.05) else 2 * PAGE
        return offset, self.random.randint(1, longest // unit) * unit

    def free_number(self):
        number = self.random.choice(NUMBERS)
        if self.descriptors.pop(number, None):
            self.emit("close", number)
        return number

    def descriptor(self):
        if not self.descriptors or self.chance(0.1):
            return self.open()
        return self.random.choice(list(self.descriptors))

    def mapping(self):
        if not self.mappings or self.chance(0.1):
            number = self.descriptor()
            self.mappings.setdefault(number, self.descriptors[number])
            self.emit("mmap", number)
        return self.random.choice(list(self.mappings))

    def files(self):
        return [path for path, file in self.paths.items() if file]

    def directories(self):
        return [path for path, file in self.paths.items() if not file]

    def directory(self):
        """Programs tend to work where they have just worked."""
        directories = [".", *self.directories()]
        recent = [path for path in self.changed if path in directories][-1:]
        return self.random.choice(recent if recent and self.chance(0.5) else directories)

    def existing(self, paths):
        if self.is_wild and self.chance(0.1):
            return self.any_path()
        if paths and self.chance(0.3):
            return paths[-1]
        return self.random.choice(paths) if paths else None

    def any_path(self):
        if self.paths and self.chance(0.9):
            return self.random.choice(list(self.paths))
        return self.new_path(FILE_NAMES + DIRECTORY_NAMES)

    def new_path(self, names):
        """A path in a directory that exists. It may be in use."""
        directory = self.directory()
        self.used.add(directory)
        return posixpath.normpath(f"{directory}/{self.random.choice(names)}")

    def below(self, top):
        return [path for path in self.paths if f"{path}/".startswith(f"{top}/")]

    def take(self, old, new):
        """Removes a tree, and returns it with its new paths."""
        return {new + path.removeprefix(old): self.paths.pop(path) for path in self.below(old)}
