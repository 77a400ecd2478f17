"""One cluster for all tests of a module, with plain `pytest`. One test fails on purpose."""

import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import DESCRIBED, Nodes, get, until
from raftq import Error, Raftq

WORKER = os.environ.get("PYTEST_XDIST_WORKER", "gw0")[2:]
PEERS = {f"n{i}": f"127.0.0.1:7{WORKER}0{i}" for i in (1, 2, 3)}


@pytest.fixture(scope="module")
def cluster(raftq: Raftq, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    nodes = Nodes(tmp_path_factory.mktemp("nodes"))
    nodes.start(PEERS)
    by_name = {name: at.replace("127.0.0.1", "localhost") for name, at in PEERS.items()}
    raftq.attach(by_name, adapter=DESCRIBED)
    nodes.wait_until_all_follow()
    yield nodes
    nodes.stop()


def test_fails_and_leaves_a_rule(raftq: Raftq, cluster: Nodes) -> None:
    old = raftq.leader()
    raftq.isolate(old)
    assert raftq.wait_for_leader(other_than=old) == "on purpose"


def test_no_rule_is_left(raftq: Raftq, cluster: Nodes) -> None:
    assert get(f"{raftq.url}/v1/rules")["rules"] == []


def test_the_client_is_cut_from_one_node(raftq: Raftq, cluster: Nodes) -> None:
    with raftq.partition("clients", "n1"):
        assert get(f"{cluster.urls['n1']}/status", timeout=0.3) == {}
        with pytest.raises(TimeoutError):
            socket.create_connection(("127.0.0.1", int(PEERS["n1"][-4:])), timeout=0.3)
        socket.create_connection(("127.0.0.1", int(PEERS["n2"][-4:])), timeout=30).close()
        until(lambda: cluster.status("n2").get("leader"))
    assert cluster.status("n1")


def test_an_isolated_node_keeps_its_clients(raftq: Raftq, cluster: Nodes) -> None:
    with raftq.isolate("n1"):
        assert cluster.status("n1")


def test_skipped_before_its_nodes_start(raftq: Raftq) -> None:
    raftq.attach({"a": "127.0.0.1:1", "b": "127.0.0.1:2"})
    pytest.skip("on purpose")


def test_the_host_is_reachable_and_the_user_is_the_same(raftq: Raftq, tmp_path: Path) -> None:
    assert os.readlink("/proc/self/ns/net") != os.environ["HOST_NETWORK"]
    with socket.create_connection(("127.0.0.1", int(os.environ["HOST_PORT"]))) as host:
        assert host.makefile().read() == "the host"
    assert os.getuid() == tmp_path.stat().st_uid == 4000
    assert "CapEff:\t0000000000000000" in Path("/proc/self/status").read_text()


def test_a_node_on_the_host_is_refused(raftq: Raftq) -> None:
    with pytest.raises(Error, match="a program outside the tests listens at"):
        raftq.attach({"a": f"127.0.0.1:{os.environ['HOST_PORT']}", "b": "127.0.0.1:3"})


def test_without_raftq_the_network_stays() -> None:
    if "RAFTQ_URL" not in os.environ:
        assert os.readlink("/proc/self/ns/net") == os.environ["HOST_NETWORK"]
