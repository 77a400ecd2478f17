#!/usr/bin/env python3
"""Attaches raftq for a long time at a high rate, and prints its memory and the size of its files.

Two made-up nodes exchange appends over TCP. Each minute has a fault and an election, and after
three quarters of the time both nodes lead in one term. Run it as root, in tools/sandbox.sh.
"""

import argparse
import json
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

PORT = 9000
BATCHES = 100  # each second
RULES = """
cluster:
  nodes:
    n1: { at: "10.9.0.1:9000", netns: long1 }
    n2: { at: "10.9.0.2:9000", netns: long2 }
  protocol:
    framing: json-lines
    kind:
      field: type
      values: { V: vote_request, VR: vote_answer, A: append_entries, AR: append_answer }
    all: { term: term, from: from }
    vote_request: { last: { index: index, term: last } }
    vote_answer: { granted: ok }
    append_entries:
      previous: { index: index, term: last }
      entries: { each: entries, term: term, hash: command }
      commit: commit
    append_answer: { granted: ok }
rules:
  - { name: slow, from: n1, to: n2, do: { delay: 5ms }, at: 30s, for: 2s, every: 1m }
"""


def lead(seconds: int, rate: int) -> None:
    """Sends half of the messages, and reads the responses."""
    peer = socket.create_connection(("10.9.0.2", PORT))
    responses = peer.makefile("rb")

    def exchange(lines: list[str], more: int = 0) -> None:
        peer.sendall("".join(lines).encode())
        for _ in range(len(lines) + more):
            responses.readline()

    start, index, term, last, commit = time.monotonic(), 0, 0, 0, 0
    for batch in range(seconds * BATCHES):
        if batch % (60 * BATCHES) == 0:
            term += 1
            exchange([f'{{"type":"V","term":{term},"from":1,"index":{index},"last":{last}}}\n'])
        lines = []
        for _ in range(rate // 2 // BATCHES):
            lines.append(
                f'{{"type":"A","term":{term},"from":1,"index":{index},"last":{last},'
                f'"commit":{commit},"entries":[{{"term":{term},"command":"put {index}"}}]}}\n'
            )
            index, last = index + 1, term
        is_split = batch == seconds * BATCHES * 3 // 4 + BATCHES
        if is_split:
            lines[-1] = lines[-1].replace("put", "lead")
        exchange(lines, more=is_split)
        commit = index
        time.sleep(max(0, start + batch / BATCHES - time.monotonic()))


def follow() -> None:
    peer, _ = socket.create_server(("10.9.0.2", PORT)).accept()
    rest = b""
    while received := peer.recv(1 << 20):
        *lines, rest = (rest + received).split(b"\n")
        peer.sendall(b"".join(map(respond, lines)))


def respond(line: bytes) -> bytes:
    kind, term, _ = line.split(b",", 2)
    response = kind[:-1] + b'R",' + term + b',"from":2,"ok":true}\n'
    if b"lead" in line:
        return response + line.replace(b'"from":1', b'"from":2') + b"\n"
    return response


def measure(raftq: str, out: Path, seconds: int, rate: int) -> int:
    subprocess.run(
        """ip netns add long1; ip netns add long2
        ip -n long1 link add e type veth peer name e netns long2
        for i in 1 2; do
            ip -n long$i addr add 10.9.0.$i/24 dev e; ip -n long$i link set e up
        done""",
        shell=True,
        check=True,
    )
    rules = Path(tempfile.mkdtemp()) / "long.yaml"
    rules.write_text(RULES)

    def node(number: int) -> subprocess.Popen[bytes]:
        words = [sys.executable, __file__, *sys.argv[1:], f"--node={number}"]
        return subprocess.Popen(["ip", "netns", "exec", f"long{number}", *words])

    follower = node(2)
    command = [raftq, f"--rules={rules}", f"--out={out}", "--json"]
    with open(rules.with_suffix(".log"), "w+") as log:
        attached = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=log)
        while "attached" not in Path(log.name).read_text() and attached.poll() is None:
            time.sleep(0.1)
    leader, start = node(1), time.monotonic()
    print("| minute | memory, MB | files, MB |\n|--:|--:|--:|")
    while leader.poll() is None:
        try:
            leader.wait(seconds / 12)
        except subprocess.TimeoutExpired:
            pages = int(Path(f"/proc/{attached.pid}/statm").read_text().split()[1])
            size = sum(file.stat().st_size for file in out.iterdir())
            minute = (time.monotonic() - start) / 60
            print(f"| {minute:.0f} | {pages * 4096 / 1e6:.0f} | {size / 1e6:.1f} |", flush=True)
    follower.wait()
    attached.terminate()
    start, code = time.monotonic(), attached.wait()
    wire = json.loads((out / "summary.json").read_text())["network"]["wire"]
    print(f"{wire['coverage']['messages']} messages, {wire['coverage']['missed']} not checked")
    print(f"{len(wire['alarms'])} violation; the report took {time.monotonic() - start:.0f} s")
    tested = {it["invariant"]: it["times"] for it in wire["invariants"] if it["times"]}
    print("tested:", ", ".join(f"{name} {times}" for name, times in tested.items()))
    is_checked = not wire["coverage"]["missed"] and "majority_commits" in tested
    return 0 if code == 1 and len(wire["alarms"]) == 1 and is_checked else 1


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftq")
    parser.add_argument("out", type=Path)
    parser.add_argument("--seconds", type=int, default=3600)
    parser.add_argument("--rate", type=int, default=20_000, help="messages per second")
    parser.add_argument("--node", type=int, help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.node is None:
        return measure(args.raftq, args.out, args.seconds, args.rate)
    if args.node == 1:
        lead(args.seconds, args.rate)
    else:
        follow()
    return 0


if __name__ == "__main__":
    sys.exit(main())
