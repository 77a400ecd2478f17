"""A node: two processes that carry out operations on a disk, and the faults that hit them."""

import os
import signal
import traceback
from multiprocessing import Pipe

from operations import ON_DESCRIPTOR, ON_MAPPING, Operations, libc

PROCESSES = 2
TIMEOUT_SECONDS = 60


class Violation(Exception):
    """The disk is wrong. `kind` stays the same while a sequence is reduced."""

    def __init__(self, kind, details):
        super().__init__(f"{kind}: {details}")
        self.kind = kind


class Unjudged(Exception):
    """Something outside the sequence may have saved its changes."""


def process_of(number):
    """The process that has this descriptor or mapping."""
    return number % PROCESSES


class Node:
    """Formats the disk. As a context manager, it ends its processes and its fault."""

    def __init__(self, disk, kind):
        self.disk = disk
        self.processes = {}
        disk.format(kind)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill(*self.processes)
        self.disk.heal()

    def apply(self, operation):
        """Carries out an operation or a fault. A power failure returns the files after it."""
        match operation:
            case ("kill", index):
                return self.kill(index)
            case ("fail", what, files):
                return self.disk.fail(what, files)
            case ("heal",):
                return self.disk.heal()
            case ("power_failure", torn_seed):
                self.kill(*self.processes)
                self.disk.lose_power(torn_seed)
                return self.apply(("scan",))
            case (name, number, *_) if name == "open" or name in ON_DESCRIPTOR | ON_MAPPING:
                return self._process(process_of(number)).call(operation)
        return self._process(0).call(operation)

    def kill(self, *indexes):
        killed = [self.processes.pop(index) for index in indexes if index in self.processes]
        for process in killed:
            os.kill(process.pid, signal.SIGKILL)
        if killed and not self.processes:
            self.disk.release()
        for process in killed:
            os.waitpid(process.pid, 0)
            process.connection.close()

    def _process(self, index):
        if index not in self.processes:
            if not self.processes:
                self.disk.prepare()
            self.processes[index] = Process(self.disk)
            self.disk.adopt([process.pid for process in self.processes.values()])
        return self.processes[index]


class Process:
    """A child in the disk's mount namespace."""

    def __init__(self, disk):
        self.connection, theirs = Pipe()
        self.pid = os.fork()
        if self.pid == 0:
            try:
                serve(disk, theirs)
            finally:
                # Only an exception ends `serve`. The child must not run the parent's cleanup.
                traceback.print_exc()
                os._exit(1)
        theirs.close()

    def call(self, operation):
        self.connection.send(operation)
        if not self.connection.poll(TIMEOUT_SECONDS):
            raise TimeoutError(f"{operation} did not return within {TIMEOUT_SECONDS} s")
        return self.connection.recv()


def serve(disk, connection):
    libc("setns", os.open(disk.namespace, os.O_RDONLY), 0)
    os.closerange(3, connection.fileno())
    os.closerange(connection.fileno() + 1, 1024)
    os.chdir(disk.directory)
    os.umask(0)
    operations = Operations()
    while True:
        connection.send(operations.apply(*connection.recv()))
