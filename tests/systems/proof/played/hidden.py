"""n1 leads term 2. The argument says what else happens."""

import socket
import sys

from stage import LINES, Lines, append, appended, attach, cluster

n1, n2, n3 = nodes = cluster()
attach(nodes, LINES)
first, second = Lines(n1, n2).call(append(2, n1), appended(2)), Lines(n1, n3)
if "silent" not in sys.argv:
    second.call(append(2, n1), appended(2))
if "stranger" in sys.argv:
    with socket.create_connection((n1.host, 7000)) as client:
        client.sendall(b"\x16\x03\x01\x00\x01\x01")
        first.call(append(2, n1), appended(2))
if "large" in sys.argv:
    first.call(append(2, n1, commands=["x" * 900_000]), appended(2))
if "huge" in sys.argv:
    first.call(append(2, n1, commands=["x" * (3 << 20)]), appended(2))
if "rewrites" in sys.argv:
    for command in "ab":
        first.call(append(2, n1, (1, 2), [command]), appended(2))
