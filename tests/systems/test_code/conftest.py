"""Clusters of the example server. `../test_code.rs` copies this directory next to `examples/`."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest

SERVER = Path(__file__).resolve().parent.parent / "examples/own-raft"
ADAPTER = f"{SERVER}/adapter.yaml"
DESCRIBED = f"{ADAPTER}:described"
OWN_ADDRESSES = {f"n{i}": f"127.0.1.{i}:700{i}" for i in (1, 2, 3)}
ONE_ADDRESS = {f"n{i}": f"127.0.0.1:700{i}" for i in (1, 2, 3)}

# Runs the nodes whose arguments it gets in one event loop.
IN_ONE_PROCESS = """
import argparse, asyncio, json, sys, server
async def main():
    loop = asyncio.get_running_loop()
    if sys.argv[1] == "unbound":
        connect = loop.create_connection
        loop.create_connection = lambda *where, local_addr: connect(*where)
    rest = dict(join=False, snapshot_every=1000, max_entries=8)
    nodes = [argparse.Namespace(**node, **rest) for node in json.loads(sys.argv[2])]
    await asyncio.gather(*(server.Server().run(node) for node in nodes))
asyncio.run(main())
"""


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, "the condition was not met in time"
        time.sleep(0.02)


def get(url: str, body: object = None, timeout: float = 30) -> Any:
    """Returns the response, or an empty one after an error."""
    try:
        with urlopen(url, json.dumps(body).encode() if body else None, timeout) as response:
            return json.load(response)
    except OSError:
        return {}


class Nodes:
    def __init__(self, data: Path) -> None:
        self.data = data
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.urls: dict[str, str] = {}

    def start(self, peers: dict[str, str]) -> None:
        bug = [f"--bug={os.environ['BUG']}"] if "BUG" in os.environ else []
        for node in self._arguments(peers):
            words = [f"--{key}={value}" for key, value in node.items()] + bug
            self.processes[node["name"]] = subprocess.Popen(
                [sys.executable, SERVER / "server.py", *words]
            )

    def start_in_one_process(self, peers: dict[str, str], sockets: str = "bound") -> None:
        words = ["-c", IN_ONE_PROCESS, sockets, json.dumps(self._arguments(peers))]
        self.processes["all"] = subprocess.Popen([sys.executable, *words], cwd=SERVER)

    def status(self, name: str) -> Any:
        return get(f"{self.urls[name]}/status")

    def wait_until_all_follow(self) -> None:
        until(lambda: all(self.status(name).get("leader") for name in self.urls))

    def write(self) -> None:
        call = {"do": "write", "key": "k", "value": "v"}
        # A node that is cut off may never respond.
        until(lambda: any(get(f"{url}/call", call, timeout=1) for url in self.urls.values()))

    def stop(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()

    def _arguments(self, peers: dict[str, str]) -> list[dict[str, Any]]:
        nodes = ",".join(f"{name}/{peer.replace(':', '/')}" for name, peer in peers.items())
        self.urls = {name: f"http://{peer.replace(':7', ':8')}" for name, peer in peers.items()}
        return [
            {"name": name, "data": str(self.data / name), "nodes": nodes, "http": int(url[-4:])}
            for name, url in self.urls.items()
        ]


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[Nodes]:
    nodes = Nodes(tmp_path)
    yield nodes
    nodes.stop()
