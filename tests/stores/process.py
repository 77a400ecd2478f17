"""A child process that takes requests and gives responses, one line each."""

import contextlib
import os
import select
import subprocess


class Process:
    def __init__(self, command, **options):
        self.child = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, **options
        )
        self.pid, self.received, self.has_ended = self.child.pid, b"", False
        self.responses = 0

    def send(self, line):
        """`receive` shows whether the process has ended."""
        with contextlib.suppress(BrokenPipeError):
            self.child.stdin.write(line.encode() + b"\n")

    def receive(self, timeout):
        """The next line. None after the timeout in seconds, and if the process has ended."""
        while b"\n" not in self.received:
            if self.has_ended or not select.select([self.child.stdout], [], [], timeout)[0]:
                return None
            data = os.read(self.child.stdout.fileno(), 1 << 16)
            self.received, self.has_ended = self.received + data, not data
        line, _, self.received = self.received.partition(b"\n")
        self.responses += 1
        return line.decode(errors="replace")

    def end_input(self):
        self.child.stdin.close()

    def wait(self, timeout):
        self.end_input()
        self.child.wait(timeout)
        self.child.stdout.close()
