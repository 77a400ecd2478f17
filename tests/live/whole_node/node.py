"""node.py DIRECTORY PORT OTHER_PORT: a node on 127.0.0.1 with relatives.

    supervisor       holds the node's socket, as with socket activation; with a file `su`, it
                     stops with the node
      sibling
      node           forks `late` at SIGUSR1, and children without end at SIGUSR2
        child
          grandchild has a session of its own
        wrapper
          other      the node at OTHER_PORT

Each appends its pid and the error of its clock to the file with its name, again and again.
"""

import os
import signal
import socket
import subprocess
import sys
import time
from typing import NoReturn

directory, port, other_port, *inherited = sys.argv[1:]
HOST = "127.0.0.1"


def stop_with_child() -> None:
    """It polls, because raftq would freeze the child of a parent that catches SIGCHLD."""
    if os.path.exists(f"{directory}/su") and os.waitid(os.P_ALL, 0, os.WSTOPPED | os.WNOHANG):
        os.kill(os.getpid(), signal.SIGSTOP)


def tick(name: str) -> NoReturn:
    with open(f"{directory}/{name}", "a", buffering=1) as log:
        while True:
            hours = round((time.time() - time.clock_gettime(time.CLOCK_TAI)) / 3600)
            log.write(f"{os.getpid()} {hours}\n")
            if name == "supervisor":
                stop_with_child()
            time.sleep(0.02)


def in_child() -> bool:
    if os.fork():
        return False
    os.closerange(3, 64)
    return True


def fork_late(*_: object) -> None:
    if in_child():
        tick("late")


def fork_many(*_: object) -> None:
    for _count in range(500):
        if in_child():
            time.sleep(600)
            os._exit(0)
        time.sleep(0.005)


if not inherited:
    listener = socket.create_server((HOST, int(port)))
    fd = listener.fileno()
    subprocess.Popen([sys.executable, "-IS", *sys.argv, str(fd)], pass_fds=[fd])
    tick("sibling" if in_child() else "supervisor")
if in_child():
    if in_child():
        os.setsid()
        tick("grandchild")
    tick("child")
if in_child():
    if in_child():
        listener = socket.create_server((HOST, int(other_port)))
        tick("other")
    tick("wrapper")
connection = socket.create_connection((HOST, int(port)))
signal.signal(signal.SIGUSR1, fork_late)
signal.signal(signal.SIGUSR2, fork_many)
tick("node")
