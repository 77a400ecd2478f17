"""The leader opens connections all the time, also while raftq attaches to one namespace after the
other. Each has two calls, so that a missed first one would leave a hole.

The argument is the path of raftq.
"""

import collections
import ctypes
import json
import socket
import subprocess
import sys
import threading
import time
from types import SimpleNamespace

from stage import LINES, append, appended

NEW_NETWORK = 0x40000000
HOSTS = {"n1": "10.99.0.1", "n2": "10.99.0.2"}
libc = ctypes.CDLL(None)


def ip(words):
    subprocess.run(["ip", *words.split()], check=True)


def enter(path):
    with open(path) as namespace:
        assert libc.setns(namespace.fileno(), NEW_NETWORK) == 0


def call(leader, follower):
    request = append(1, SimpleNamespace(name="n1"))
    for one, other, message in (leader, follower, request), (follower, leader, appended(1)):
        one.sendall(json.dumps(message).encode() + b"\n")
        other.recv(1000)


def dial():
    listeners, connections = {}, collections.deque()
    for name in "n2", "n1":
        enter(f"/run/netns/dialling-{name}")
        listeners[name] = socket.create_server((HOSTS[name], 7000))
    while True:
        ends = socket.create_connection((HOSTS["n2"], 7000)), listeners["n2"].accept()[0]
        call(*ends)
        connections.append(ends)
        if len(connections) > 100:
            oldest = connections.popleft()
            call(*oldest)
            for end in oldest:
                end.close()
            closed.set()
        time.sleep(0.001)


for name in HOSTS:
    ip(f"netns add dialling-{name}")
ip("-n dialling-n1 link add eth0 type veth peer name eth0 netns dialling-n2")
for name, host in HOSTS.items():
    ip(f"-n dialling-{name} address add {host}/24 dev eth0")
    ip(f"-n dialling-{name} link set eth0 up")
closed = threading.Event()
dialler = threading.Thread(target=dial, daemon=True)
dialler.start()
assert closed.wait(20)
nodes = {name: f"{host}:7000" for name, host in HOSTS.items()}
with open("rules.yaml", "w") as file:
    json.dump({"cluster": {"nodes": nodes, "protocol": LINES}, "rules": []}, file)
ended = subprocess.run([sys.argv[1], "--rules", "rules.yaml", "--for", "500ms"], check=False)
assert dialler.is_alive()
sys.exit(ended.returncode)
