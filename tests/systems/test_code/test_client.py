"""What the example does not use of the Python client."""

import subprocess
import sys
from pathlib import Path

import pytest
from conftest import ADAPTER, DESCRIBED, ONE_ADDRESS, Nodes, get, until
from raftq import Error, Raftq, Verdict


@pytest.fixture
def cluster(raftq: Raftq, nodes: Nodes) -> Nodes:
    nodes.start(ONE_ADDRESS)
    raftq.attach(ONE_ADDRESS, adapter=DESCRIBED)
    nodes.wait_until_all_follow()
    return nodes


def killed_after(script: str) -> "subprocess.Popen[str]":
    """Runs a script that prints a line, and then waits to be killed."""
    words = [sys.executable, "-uc", f"import raftq, signal\n{script}\nsignal.pause()"]
    return subprocess.Popen(words, stdout=subprocess.PIPE, text=True)


def is_paused(nodes: Nodes, name: str) -> bool:
    return "State:\tT" in Path(f"/proc/{nodes.processes[name].pid}/status").read_text()


def test_the_cut_of_a_killed_client_ends(raftq: Raftq, cluster: Nodes) -> None:
    old = raftq.leader()
    cut = {"between": [old, "rest"], "do": "drop"}
    with killed_after(f"rule = raftq.Rule({raftq.url!r}, {cut}); print(rule.event)") as client:
        try:
            assert client.stdout
            before = int(client.stdout.readline())
            assert raftq.wait_for_leader(other_than=old)
            cluster.write()
            commit = max(cluster.status(name).get("commit", 0) for name in cluster.urls)
            assert cluster.status(old).get("commit", 0) < commit
        finally:
            client.kill()
    assert raftq.wait_for_event("rule_ended", after=before)
    until(lambda: cluster.status(old).get("commit", 0) >= commit)
    assert get(f"{raftq.url}/v1/rules")["rules"] == []


def test_a_killed_test_leaves_no_cut_and_no_paused_node(nodes: Nodes) -> None:
    nodes.start(ONE_ADDRESS)
    script = f"""
client = raftq.Raftq()
client.attach({ONE_ADDRESS}, adapter={DESCRIBED!r})
client.leader(), client.isolate("n1"), client.pause("n2")
print(client.url)"""
    with killed_after(script) as test:
        try:
            assert test.stdout
            url = test.stdout.readline().strip()
            until(lambda: is_paused(nodes, "n2"))
        finally:
            test.kill()
    until(lambda: not get(f"{url}/v1/status", timeout=1) and not is_paused(nodes, "n2"))
    nodes.write()
    commit = max(nodes.status(name).get("commit", 0) for name in nodes.urls)
    until(lambda: all(nodes.status(name).get("commit", 0) >= commit for name in nodes.urls))


def test_a_pause_is_done_and_undone_when_the_calls_return(raftq: Raftq, cluster: Nodes) -> None:
    old = raftq.leader()
    with raftq.pause(old) as pause:
        done = raftq.wait_for_event("fault_done", after=pause.event, timeout=0)
        assert done and (done.rule, done.nodes) == (f"pause {old}", [old])
        assert raftq.wait_for_leader(other_than=old)
        assert is_paused(cluster, old)
        assert raftq.wait_for_event("leader_elected", after=pause.event)
    assert not is_paused(cluster, old)


def test_a_delay_acts(raftq: Raftq, cluster: Nodes) -> None:
    with raftq.delay("n1", 0.005) as delay:
        until(lambda: get(f"{raftq.url}/v1/rules")["rules"][0]["acted"])
    assert delay.name == "delay between n1 and rest"
    assert raftq.verdict() == Verdict("no violation", [], [])


def test_a_rule_waits_for_its_event(raftq: Raftq, cluster: Nodes) -> None:
    slow = {"name": "a/b ?", "on": "leader_elected", "from": "leader", "do": {"delay": "1ms"}}
    with raftq.rule(slow), raftq.isolate(raftq.leader()):
        until(lambda: get(f"{raftq.url}/v1/rules")["rules"][0]["acted"])


def test_mistakes_are_explained(raftq: Raftq, cluster: Nodes) -> None:
    with pytest.raises(Error, match="the nodes are n1, n2, n3"):
        raftq.isolate("n9")
    with pytest.raises(Error, match="there is no node `n9`"):
        raftq.wait_for_leader(other_than="n9")
    with pytest.raises(Error, match="call `attach"):
        Raftq().leader()
    with pytest.raises(Error, match="did you mean `etcd`"):
        Raftq().attach({"a": "127.0.0.1:1", "b": "127.0.0.1:2"}, protocol="ectd")
    assert raftq.wait_for_event("violation", timeout=0.05) is None
    assert raftq.leader()


def test_without_a_protocol_the_adapter_asks_who_leads(nodes: Nodes) -> None:
    nodes.start(ONE_ADDRESS)
    with Raftq() as raftq:
        raftq.attach(ONE_ADDRESS, adapter=ADAPTER, urls=nodes.urls)
        old = raftq.leader()
        with raftq.isolate(old):
            assert raftq.wait_for_leader(other_than=old)
