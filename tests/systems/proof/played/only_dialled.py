"""The first of three members dials the others, which dial none. The test leaves out the last."""

import os
import socket
import subprocess
import sys
import time

from stage import CONTROL, api

PORTS = [7001, 7002, 7003]


def member(port):
    listener = socket.create_server(("127.0.0.1", port))
    if port == PORTS[0]:
        peers = [socket.create_connection(("127.0.0.1", other)) for other in PORTS[1:]]
        print(flush=True)
        while all(peer.send(b"x") and peer.recv(1) for peer in peers):
            time.sleep(0.02)
    else:
        print(flush=True)
        leader, _ = listener.accept()
        while leader.send(leader.recv(1)):
            pass


if sys.argv[-1].isdigit():
    member(int(sys.argv[-1]))
    sys.exit()

members = []
for port in reversed(PORTS):
    command = [sys.executable, "-B", __file__, str(port)]
    members.append(subprocess.Popen(command, stdout=subprocess.PIPE))
    members[-1].stdout.readline()
nodes = {f"n{port}": f"127.0.0.1:{port}" for port in (PORTS if CONTROL else PORTS[:2])}
name = api(os.environ["RAFTQ_URL"], "POST", "/v1/clusters", {"nodes": nodes})["name"]
api(os.environ["RAFTQ_URL"], "DELETE", f"/v1/clusters/{name}")
for process in members:
    process.kill()
