"""A socket of an earlier cluster retransmits n1's append of term 2, in which n3 leads now.

In the control n2 has not closed its end, and so receives the append.
"""

import json
import subprocess
import time

from stage import CONTROL, LINES, Lines, append, appended, attach, cluster, together, vote, voted


def block(change):
    for one, other in (n1, n2), (n2, n1):
        rule = ["PREROUTING", "-s", one.host, "-d", other.host, "-j", "DROP"]
        subprocess.run(["iptables", "-t", "raw", change, *rule], check=True)


def is_sending():
    states = ["state", "fin-wait-1", "state", "closing"]
    return subprocess.check_output(["ss", "-Htn", *states, "src", n1.host])


n1, n2, n3 = nodes = cluster()
old = Lines(n1, n2)
block("-A")
together((n1, "write", old.name, 2 * (json.dumps(append(2, n1)).encode() + b"\n")))
together(*[(node, "close", old.name, None) for node in ([n1] if CONTROL else [n1, n2])])
attach(nodes, LINES)
assert is_sending()
block("-D")
while is_sending():
    time.sleep(0.02)
for node in n1, n2:
    link = Lines(n3, node).call(vote(2, n3), voted(2))
    link.call(append(2, n3, commands=["a"]), appended(2))
