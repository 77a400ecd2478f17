"""A correct leader. `proto` is relative to the working directory of the test."""

import os

from stage import CONTROL, GRPC, Grpc, attach, cluster, pb

n1, n2, n3 = nodes = cluster()
path = os.path.abspath if CONTROL else str
attach(nodes, GRPC | {"proto": path("raft.proto")})
for peer in n2, n3:
    Grpc(n1, peer).call("/kv.Raft/Append", pb(1, 1), pb(1, 1))
