"""A correct leader sends a heartbeat every 400 ms. The test ends before the first."""

import os
import sys
import threading
import time

from stage import LINES, Lines, api, append, appended, cluster

n1, n2, n3 = nodes = cluster()
peers = {node.name: f"{node.host}:7000" for node in nodes}
ours = api(os.environ["RAFTQ_URL"], "POST", "/v1/clusters", {"nodes": peers, "protocol": LINES})


def beat():
    links = [Lines(n1, peer) for peer in (n2, n3)]
    while True:
        time.sleep(0.4)
        for link in links:
            link.call(append(1, n1), appended(1))


threading.Thread(target=beat, daemon=True).start()
# The arguments are the two sides of a delay.
if sides := sys.argv[1:]:
    api(ours["url"], "POST", "/v1/rules", {"name": "r", "between": sides, "do": {"delay": "1ms"}})
    api(ours["url"], "DELETE", "/v1/rules/r")
api(os.environ["RAFTQ_URL"], "DELETE", f"/v1/clusters/{ours['name']}")
