"""healthy_nodes.py RAFTQ DIRECTORY attach|exec ADAPTER FAULT: one run of healthy.py.

Starts three nodes on the loopback device of its sandbox, as a user would, and disturbs them.
"""

import contextlib
import importlib
import json
import socket
import subprocess
import sys
import time
import traceback
import urllib.request
from pathlib import Path

from healthy import ROOT, RULES

PEERS = {f"n{i}": f"127.0.0.1:700{i}" for i in (1, 2, 3)}
CLIENTS = {f"n{i}": f"127.0.0.1:800{i}" for i in (1, 2, 3)}

# The exit code if this script fails. Python's own is that of a violation.
FAILED = 5


class Nodes:
    """The processes of a cluster."""

    def __init__(self, raftq: Path, directory: Path, adapter: str) -> None:
        self.raftq, self.directory, self.adapter = raftq, directory, adapter
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def command(self, name: str) -> list[str]:
        def each(form: str) -> str:
            return ",".join(form.format(n=n, p=PEERS[n], c=CLIENTS[n]) for n in PEERS)

        peer, client, tools = PEERS[name], CLIENTS[name], ROOT / ".tools"
        routes = ",".join(f"nats://{other}" for other in PEERS.values() if other != peer)
        binary, args = {
            "embedded": (
                self.raftq,
                f"node --name={name} --data=. --listen-client={client} --peers={each('{n}={p}')}",
            ),
            "etcd": (
                tools / "etcd-3.5/etcd-3.5",
                (
                    f"--name={name} --initial-cluster={each('{n}=http://{p}')} "
                    f"--listen-peer-urls=http://{peer} --initial-advertise-peer-urls=http://{peer} "
                    f"--listen-client-urls=http://{client} --advertise-client-urls=http://{client}"
                ),
            ),
            "hashicorp": (
                tools / "hashicorp/raftq-hashicorp",
                f"-name={name} -data=raft -nodes={each('{n}/{p}/{c}')}",
            ),
            "nats": (
                tools / "nats-2.15/nats-server-2.15",
                (
                    f"-n {name} -js -sd . -a 127.0.0.1 -p {client[-4:]} --cluster_name raftq "
                    f"--cluster nats://{peer} --routes {routes} -m 1{client[-4:]}"
                ),
            ),
            "openraft": (
                self.raftq.with_name("raftq-openraft"),
                (
                    f"--id={name[1]} --data=. --peer={peer} --client={client} "
                    f"--members={each('{n[1]}={p}/{c}')}"
                ),
            ),
        }[self.adapter]
        return [str(binary), *args.split()]

    def start(self, name: str) -> None:
        """Starts a node, and waits until it listens. It ends with the sandbox."""
        data = self.directory / name
        data.mkdir(exist_ok=True)
        with data.with_suffix(".log").open("a") as log:
            node = subprocess.Popen(self.command(name), cwd=data, stdout=log, stderr=log)
        self.processes[name] = node
        while node.poll() is None:
            with contextlib.suppress(OSError):
                return socket.create_connection(("127.0.0.1", int(CLIENTS[name][-4:]))).close()
            time.sleep(0.05)
        raise RuntimeError(f"{name} has exited; see {log.name}")

    def end(self, name: str, fault: str) -> None:
        node = self.processes[name]
        (node.kill if fault == "kill" else node.terminate)()
        node.wait()


def attach(nodes: Nodes, fault: str) -> int:
    """Attaches to nodes that run, and starts those again that a rule ends."""
    rules = nodes.directory / "rules.yaml"
    rule = RULES[fault].split(", for:")[0] + " }" if fault in ("kill", "stop") else RULES[fault]
    rules.write_text(
        f"cluster: {{ protocol: {nodes.adapter}, nodes: {json.dumps(PEERS)} }}\nrules: [{rule}]\n"
    )
    # A cluster that has run for a while has its leader and its connections.
    time.sleep(3)
    args = ["--allow-process-faults", "--for", "8s" if rule else "3s"]
    raftq = subprocess.Popen([nodes.raftq, "--rules", rules, "--out", rules.parent / "out", *args])
    while raftq.poll() is None:
        ended = [name for name, node in nodes.processes.items() if node.poll() is not None]
        time.sleep(0.5)
        for name in ended:
            nodes.start(name)
    return raftq.returncode


def is_formed(port: str) -> bool:
    """Whether a server of NATS is healthy, and has routes to all others."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with contextlib.suppress(OSError):
        opener.open(f"http://127.0.0.1:{port}/healthz").close()
        with opener.open(f"http://127.0.0.1:{port}/routez") as response:
            return len({it["remote_id"] for it in json.load(response)["routes"]}) == len(PEERS) - 1
    return False


def test(nodes: Nodes, fault: str) -> int:
    """A short test with the Python client. Returns the exit code of its verdict."""
    sys.path.insert(0, str(ROOT / "clients/python"))
    raftq = importlib.import_module("raftq").Raftq()
    raftq.attach(PEERS, adapter=nodes.adapter)
    if nodes.adapter == "nats":
        # It may elect no further leader if it loses the first one before it has formed.
        while not all(is_formed(f"1{client[-4:]}") for client in CLIENTS.values()):
            time.sleep(0.05)
    old = raftq.leader()
    if fault in ("cut", "pause"):
        with (raftq.isolate if fault == "cut" else raftq.pause)(old):
            assert raftq.wait_for_leader(other_than=old)
    elif fault in ("kill", "stop"):
        nodes.end(old, fault)
        assert raftq.wait_for_leader(other_than=old)
        nodes.start(old)
    result = raftq.detach()
    print(result)
    return {"holds": 0, "violated": 1}.get(result.verdict, 2)


def main() -> int:
    raftq, directory, way, adapter, fault = sys.argv[1:]
    nodes = Nodes(Path(raftq), Path(directory), adapter)
    try:
        for name in PEERS:
            nodes.start(name)
        return (attach if way == "attach" else test)(nodes, fault)
    except Exception:  # noqa: BLE001
        traceback.print_exc()
        return FAILED


if __name__ == "__main__":
    sys.exit(main())
