"""Run as `pytest`. raftq checks Raft's invariants during each test."""

from conftest import Cluster
from raftq import Raftq


def test_failover(raftq: Raftq, cluster: Cluster) -> None:
    cluster.write("color", "blue")
    old = raftq.leader()
    with raftq.isolate(old):
        assert raftq.wait_for_leader(other_than=old)
        assert cluster.read("color") == "blue"


def test_a_node_that_missed_a_write_is_not_elected(raftq: Raftq, cluster: Cluster) -> None:
    for turn in range(3):
        cluster.write(f"all have {turn}", "yes")
        leader = raftq.leader()
        stale = next(name for name in cluster.names if name != leader)
        with raftq.partition(leader, stale):
            with raftq.isolate(stale):
                cluster.write(f"two have {turn}", "yes")
            # The stale node hears no leader, and asks the third node for its vote.
            assert raftq.wait_for_leader(other_than=leader)
