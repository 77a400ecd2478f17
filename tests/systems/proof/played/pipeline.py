"""Entries go through a second method, which `calls` does not list. n2 and n3 get different
entries 1."""

from stage import CONTROL, GRPC, Grpc, attach, cluster, pb

n1, n2, n3 = nodes = cluster()
if CONTROL:
    GRPC["calls"]["/kv.Raft/AppendPipeline"] = "append_entries"
attach(nodes, GRPC)
for peer, command in (n2, b"x=1"), (n3, b"x=2"):
    link = Grpc(n1, peer).call("/kv.Raft/Vote", pb(1, 1), pb(1, 1))
    link.call("/kv.Raft/Append", pb(1, 1), pb(1, 1))
    link.call("/kv.Raft/AppendPipeline", pb(1, 1, 0, 0, [pb(1, command)]), pb(1, 1))
