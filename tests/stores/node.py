"""The processes of one store on one disk. The public methods are the steps of an episode."""

import os
import signal
import time
from collections import deque
from random import Random

from history import CORRUPT, UNUSABLE, Accusation, History
from process import Process

# Seconds until a store without a fault has to respond.
TIMEOUT = 30
POLL = 0.01
# Linux reports an earlier failure of write-back to the next sync, so one attempt may fail.
ATTEMPTS = 3


class Blocked(Exception):
    """A hang or a hold keeps the store from responding."""


class Node:
    def __init__(self, store, episode, disk, log):
        self.store, self.episode, self.disk, self.log = store, episode, disk, log
        self.history = History(Random(f"{episode.seed} writes"))
        self.random = Random(f"{episode.seed} faults")
        self.writer = self.reader = None
        # What the writer still has to respond to: a write, or None for anything else.
        self.pending = deque()
        self.write_seconds, self.last_error = 0.001, None
        self.has_fault = self.has_lost_power = False
        # What the disk has reported about the fault. None if it had no effect.
        self.effect = None

    def play(self):
        """Raises an `Accusation` at the first one."""
        self.disk.format()
        try:
            self._start_writer("creator")
            self._collect()
            if self.last_error:
                raise RuntimeError(f"{self.store.name} was not created: {self.last_error}")
            for name, *arguments in self.episode.steps:
                print(name, *arguments, file=self.log)
                try:
                    getattr(self, name)(*arguments)
                except Blocked:
                    print("  blocked", file=self.log)
        finally:
            self.kill()
            if self.has_fault:
                self.heal()

    def write(self, count):
        """Returns whether the last write was acknowledged. Starts the store if it has exited."""
        self._prepare()
        for _ in range(count):
            began, write = time.monotonic(), self._send_write()
            self._collect()
            if write.is_acknowledged:
                self.write_seconds = time.monotonic() - began
            elif self.writer.has_ended:
                break
        return write.is_acknowledged

    def begin_write(self):
        """Returns at a random moment of the next two writes."""
        self._prepare()
        self._send_write()
        self._send_write()
        time.sleep(min(self.write_seconds, 0.02) * self.random.uniform(0, 2))

    def read(self):
        """Reads in a second process, if the store allows that. It may fail, but not be wrong."""
        self._prepare()
        if not self.store.has_reader:
            self._read_in_writer()
            return
        if self.reader:
            # It was blocked, so it may have begun before the latest writes.
            self._finish_reader(may_be_stale=True)
        self.reader = self._spawn("reader")
        self.reader.send("read")
        self.reader.end_input()
        self._finish_reader(may_be_stale=not self.store.is_reader_current)

    def restart(self):
        self._stop_if_blocked()
        self.kill()
        self._prepare()

    def inject(self, fault):
        self.disk.inject(fault, self.random.getrandbits(32))
        self.has_fault = True

    def heal(self):
        self.has_fault, self.effect = False, self.disk.heal()

    def kill(self):
        processes = [process for process in (self.writer, self.reader) if process]
        for process in processes:
            process.child.kill()
        self.disk.release()
        while self.pending and (line := self.writer.receive(TIMEOUT)):
            if write := self.pending.popleft():
                write.is_acknowledged = line == "ok"
        for process in processes:
            process.wait(TIMEOUT)
        self.writer = self.reader = None
        self.pending.clear()

    def lose_power(self, is_torn):
        self.kill()
        report = self.disk.lose_power(is_torn, self.random.getrandbits(32))
        print(" ", report, file=self.log)
        self.has_lost_power = True
        if self.episode.kind in ("power", "torn"):
            self.effect = report

    def verify(self):
        """After the fault, the store has to open, to have all data, and to take a write."""
        for _ in range(ATTEMPTS):
            self._prepare()
            if self._read_in_writer() and self.write(1):
                return
            self.kill()
        raise Accusation(UNUSABLE, self.last_error or "its process has crashed")

    def _prepare(self):
        """Starts the writer if it is down, and waits until it is idle."""
        self._stop_if_blocked()
        if self.writer:
            self._collect()
            if self.writer.has_ended:
                self.kill()
        if not self.writer:
            self._start_writer("writer")
            self._collect()

    def _start_writer(self, role):
        self.disk.prepare()
        self.writer = self._spawn(role)
        self.pending.append(None)

    def _spawn(self, role):
        command = self.disk.enter(self.store.command(role, self.episode.mode))
        process = Process(command, cwd=self.disk.directory, stderr=self.log)
        os.waitpid(process.pid, os.WUNTRACED)
        self.disk.adopt([other.pid for other in (self.writer, process) if other])
        os.kill(process.pid, signal.SIGCONT)
        return process

    def _send_write(self):
        write = self.history.next_write()
        self.writer.send(write.request)
        self.pending.append(write)
        return write

    def _read_in_writer(self):
        """Returns whether the store could be read."""
        self.writer.send("read")
        self.pending.append(None)
        pairs = self._collect()
        if pairs is not None:
            self.history.check(pairs)
        return pairs is not None

    def _finish_reader(self, may_be_stale):
        """Its first response is that of opening the store, and its second has the data."""
        while line := self._receive(self.reader):
            if (pairs := self._parse(line)) is not None and self.reader.responses == 2:
                self.history.check(pairs, may_be_stale)
        self.reader.wait(TIMEOUT)
        self.reader = None

    def _collect(self):
        """Waits for all responses of the writer. Returns the last one, or None if that failed."""
        text = None
        while self.pending:
            line = self._receive(self.writer)
            if line is None:
                return None
            text = self._record(line)
        return text

    def _record(self, line):
        write, text = self.pending.popleft(), self._parse(line)
        if write and text is not None:
            write.is_acknowledged = True
        return text

    def _parse(self, line):
        """The text after `ok`, or None after `error`."""
        word, _, text = line.partition(" ")
        if word == "ok":
            return text
        print(f"  after write {self.history.count}: {line}", file=self.log)
        if word == "corrupt":
            raise Accusation(CORRUPT, text)
        self.last_error = text
        self.disk.notice_error()
        return None

    def _receive(self, process):
        """The next line, or None if the process has ended."""
        deadline = time.monotonic() + TIMEOUT
        while (line := process.receive(POLL)) is None and not process.has_ended:
            self._stop_if_blocked()
            if time.monotonic() > deadline:
                raise Accusation(UNUSABLE, f"no response within {TIMEOUT} s")
        return line

    def _stop_if_blocked(self):
        if self.has_fault and self.disk.is_blocking():
            raise Blocked
