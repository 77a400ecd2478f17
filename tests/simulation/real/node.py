"""node.py INDEX LEADER_FILE ADDRESS...: sends each peer ten datagrams a second, and logs them.

LEADER_FILE has the term and the index of the leader. Each line of the log begins with the
monotonic time in ms.
"""

import itertools
import json
import select
import signal
import socket
import sys
import time
from pathlib import Path

PORT = 7000
own, leader_file, addresses = int(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]
numbers, continued = itertools.count(), []


def log(*words, at=None):
    print((at or time.monotonic_ns()) // 1_000_000, *words, flush=True)


def send(to, kind, **fields):
    number = next(numbers)
    message = {"kind": kind, "ping": f"{own}.{number}", **fields}
    # A port of its own, so that it does not wait behind a held datagram.
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        sender.bind((addresses[own], 10_000 + number))
        log("sent", message["ping"], to, kind)
        sender.sendto(json.dumps(message).encode(), (addresses[to], PORT))


def main():
    receiver = socket.socket(type=socket.SOCK_DGRAM)
    receiver.bind((addresses[own], PORT))
    signal.signal(signal.SIGCONT, lambda *_: continued.append(True))
    peers, known = [peer for peer in range(len(addresses)) if peer != own], 1
    for tick in itertools.count():
        term, leader = map(int, leader_file.read_text().split())
        is_elected, known = leader == own and term > known, term
        if is_elected:
            send(peers[0], "vote_request", term=term)
        for peer in peers if is_elected or tick % 4 == 0 else []:
            if leader == own:
                send(peer, "heartbeat", term=term)
            else:
                send(peer, "idle")
        until = time.monotonic() + 0.025
        while select.select([receiver], [], [], max(0, until - time.monotonic()))[0]:
            log("got", json.loads(receiver.recv(999))["ping"])
        # Read before the check, so that a pause after the check is not taken for a stall.
        ran = time.monotonic_ns()
        if continued and continued.pop():
            log("continued")
        else:
            log("runs", at=ran)


main()
