"""Starts three nodes of the example server for each test, and gives raftq their addresses."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest
from raftq import Raftq

SERVER = Path(__file__).resolve().parent.parent / "own-raft"
# With `pytest -n`, each worker gets other addresses.
WORKER = os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw")
HOSTS = {f"n{i}": f"127.1.{WORKER}.{i}" for i in (1, 2, 3)}
PEER_PORT, CLIENT_PORT = 7000, 8000


class Cluster:
    """A client of the key-value store."""

    names = tuple(HOSTS)

    def write(self, key: str, value: str) -> None:
        self._call({"do": "write", "key": key, "value": value})

    def read(self, key: str) -> Any:
        return self._call({"do": "read", "key": key})["value"]

    def _call(self, call: dict[str, str]) -> Any:
        """Tries the nodes in turn, until one of them leads and has a majority."""
        deadline = time.monotonic() + 30
        while time.monotonic() < deadline:
            for host in HOSTS.values():
                connection = HTTPConnection(host, CLIENT_PORT, timeout=1)
                try:
                    connection.request("POST", "/call", json.dumps(call))
                    if (response := connection.getresponse()).status == 200:
                        return json.load(response)
                except OSError:
                    pass
                finally:
                    connection.close()
            time.sleep(0.02)
        raise TimeoutError(f"no node has carried out {call}")


@pytest.fixture
def cluster(raftq: Raftq, tmp_path: Path) -> Iterator[Cluster]:
    command = [sys.executable, "-IS", str(SERVER / "server.py"), f"--http={CLIENT_PORT}"]
    command.append("--nodes=" + ",".join(f"{n}/{host}/{PEER_PORT}" for n, host in HOSTS.items()))
    if bug := os.environ.get("BUG"):
        command.append(f"--bug={bug}")
    nodes = [subprocess.Popen([*command, f"--name={n}", f"--data={tmp_path / n}"]) for n in HOSTS]
    try:
        raftq.attach(
            {name: f"{host}:{PEER_PORT}" for name, host in HOSTS.items()},
            adapter=f"{SERVER}/adapter.yaml:described",
        )
        yield Cluster()
    finally:
        for node in nodes:
            node.kill()
            node.wait()
