"""Moves a running process into the network of a `raftq exec` that it starts itself."""

from __future__ import annotations

import contextlib
import ctypes
import os
import shutil
import subprocess
import sys
import warnings
from pathlib import Path
from typing import NoReturn

from . import Error

# The command of `raftq exec`. It ends with the exit code of the tests, or with their process.
_PLACEHOLDER = 'echo "$$ $RAFTQ_URL"; read -r code; exit "${code:-1}"'

# The PATH of an IDE often has neither.
_USUAL_PLACES = ["/usr/local/bin", "~/.cargo/bin"]

_NS_GET_USERNS = 0xB701  # linux/nsfs.h
_CAPABILITY_VERSION_3 = 0x20080522  # linux/capability.h


class Network:
    """A `raftq exec`, whose directory `runs` is in `directory`."""

    def __init__(self, directory: Path) -> None:
        path = os.pathsep.join([*os.get_exec_path(), *map(os.path.expanduser, _USUAL_PLACES)])
        binary = shutil.which("raftq", path=path)
        if sys.platform != "linux" or not binary:
            raise Error("these tests need Linux, and the command `raftq` in the PATH")
        self._raftq = subprocess.Popen(
            [binary, "exec", "--host-ports", "--", "/bin/sh", "-c", _PLACEHOLDER],
            cwd=directory,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            # After Ctrl-C the fixtures still need raftq.
            start_new_session=True,
        )
        assert self._raftq.stdout
        self._pid, _, self._url = self._raftq.stdout.readline().decode().strip().partition(" ")
        if not self._url:
            why = self._raftq.communicate()[1].decode(errors="replace").strip()
            raise Error(f"`{binary} exec` has failed: {why}")

    def join(self) -> None:
        """Enters the network. With other threads, as under a debugger, a fork returns instead."""
        needs_user = os.readlink(f"/proc/{self._pid}/ns/user") != os.readlink("/proc/self/ns/user")
        errors: list[OSError] = []
        is_due = True

        def enter() -> None:
            nonlocal is_due
            if is_due:
                is_due = False
                try:
                    _enter(self._pid, needs_user)
                except OSError as error:
                    errors.append(error)

        # Only a process with one thread may enter a user namespace. A debugger starts its threads
        # again in a fork, but after this hook.
        if needs_user and len(os.listdir("/proc/self/task")) > 1:
            os.register_at_fork(after_in_child=enter)
            self._fork()
        enter()
        if errors:
            raise Error(
                f"cannot enter the network of raftq ({errors[0]}); "
                "run the tests as `raftq exec -- pytest`"
            )
        os.environ["RAFTQ_URL"] = self._url

    def close(self, code: int) -> int:
        """Ends raftq, prints its summary, and returns the exit code for that of the tests."""
        os.environ.pop("RAFTQ_URL", None)
        if self._raftq.stdin and self._raftq.stdin.closed:
            return code
        summary = self._raftq.communicate(f"{code}\n".encode())[1]
        sys.stdout.flush()
        print(summary.decode(errors="replace"), end="", file=sys.stderr, flush=True)
        return code or int(self._raftq.returncode != 0)

    def _fork(self) -> None:
        sys.stdout.flush()
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)
            child = os.fork()
        if child:
            self._end_with(child)
        # raftq belongs to the parent, and ends this process if that one is killed.
        for pipe in (self._raftq.stdin, self._raftq.stdout, self._raftq.stderr):
            assert pipe
            pipe.close()
        self._raftq.returncode = 0

    def _end_with(self, child: int) -> NoReturn:
        while True:
            # The child has got Ctrl-C, too.
            with contextlib.suppress(KeyboardInterrupt):
                code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
                os._exit(self.close(code if code >= 0 else 128 - code))


def _enter(pid: str, needs_user: bool) -> None:
    """Enters the network of a process. The user and the files stay the same."""
    import fcntl  # Windows has none, and pytest loads this module there, too.

    libc = ctypes.CDLL(None, use_errno=True)

    def check(result: int) -> None:
        if result != 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))

    with open(f"/proc/{pid}/ns/net", "rb") as network, open(f"/proc/{pid}/ns/user", "rb") as user:
        if needs_user:
            with open(fcntl.ioctl(network, _NS_GET_USERNS), "rb") as owner:
                check(libc.setns(owner.fileno(), 0))
        check(libc.setns(network.fileno(), 0))
        if needs_user:
            check(libc.setns(user.fileno(), 0))
    if os.geteuid() != 0 and needs_user:
        # Entering has given it all capabilities, with which it could write to read-only files.
        header = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION_3, 0)
        check(libc.capset(header, (ctypes.c_uint32 * 6)()))
