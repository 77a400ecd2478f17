"""Shows that a late message removes acknowledged entries in PySyncObj 0.3.17.

Three nodes run in this process, without sockets. Exit code 1 if an acknowledged write is lost.
"""

import sys
import time
from typing import Any

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf  # type: ignore[import-not-found]
from pysyncobj.batteries import ReplList  # type: ignore[import-not-found]
from pysyncobj.node import Node  # type: ignore[import-not-found]
from pysyncobj.transport import Transport  # type: ignore[import-not-found]

Message = tuple[str, str, dict[str, Any]]  # The sender, the receiver, and the content.


class Member(Transport):  # type: ignore[misc]
    """A node that acts only when it is called. What it sends goes into `queue`."""

    def __init__(self, name: str, names: str, queue: list[Message]) -> None:
        peers = [Node(peer) for peer in names if peer != name]
        super().__init__(None, Node(name), peers)
        self.name, self.queue, self.values = name, queue, ReplList()
        conf = SyncObjConf(
            autoTick=False, appendEntriesPeriod=0.01, raftMinTimeout=0.1, raftMaxTimeout=0.2
        )
        self.raft = SyncObj(Node(name), peers, conf, consumers=[self.values], transport=self)
        for peer in peers:
            self._onNodeConnected(peer)

    def send(self, node: Node, message: dict[str, Any]) -> bool:
        self.queue.append((self.name, node.id, message))
        return True

    def receive(self, sender: str, message: dict[str, Any]) -> None:
        self._onMessageReceived(Node(sender), message)


class Cluster:
    """Nodes with names of one letter, and the network between them."""

    def __init__(self, names: str) -> None:
        self.queue: list[Message] = []
        self.members = {name: Member(name, names, self.queue) for name in names}
        self.acknowledged: list[str] = []

    def run(self, leader: str, reaches: str, hold: tuple[str, str] | None = None) -> list[Message]:
        """Lets `leader` lead, or stand for election, in a partition with `reaches`.

        Returns the messages of the link `hold`, which are not delivered.
        """
        held = []
        for _ in range(30):
            time.sleep(0.011)
            self.members[leader].raft.doTick()
            while self.queue:
                sender, receiver, content = message = self.queue.pop(0)
                if (sender, receiver) == hold:
                    held.append(message)
                elif {sender, receiver} <= {leader, *reaches}:
                    self.members[receiver].receive(sender, content)
        status = self.members[leader].raft.getStatus()
        assert status["leader"] == Node(leader), f"{leader} does not lead"
        return held

    def deliver(self, messages: list[Message]) -> None:
        for sender, receiver, content in messages:
            self.members[receiver].receive(sender, content)

    def write(self, leader: str, value: str) -> None:
        def on_result(_result: None, error: int) -> None:
            if error == FAIL_REASON.SUCCESS:
                self.acknowledged.append(value)

        self.members[leader].values.append(value, callback=on_result)


def main() -> int:
    cluster = Cluster("LAB")
    cluster.write("L", "first")
    cluster.run("L", reaches="AB")
    late = cluster.run("L", reaches="AB", hold=("L", "A"))[:1]

    # Only L and A get this write.
    cluster.write("L", "second")
    cluster.run("L", reaches="A")

    # L fails, and its old message arrives.
    cluster.deliver(late)
    cluster.run("A", reaches="B")

    stored = cluster.members["A"].values.rawData()
    print(f"acknowledged: {cluster.acknowledged}\nat the new leader: {stored}")
    return 0 if set(cluster.acknowledged) <= set(stored) else 1


if __name__ == "__main__":
    sys.exit(main())
