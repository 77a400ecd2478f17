"""The nodes connect before raftq attaches, but for one link. n1 and n2 both lead term 1."""

from stage import CONTROL, GRPC, Grpc, attach, cluster, pb

n1, n2, n3 = nodes = cluster()
if CONTROL:
    attach(nodes, GRPC)
old = [
    (number, Grpc(a, b).call("/kv.Raft/Ping", b"", b""))
    for number, a, b in [(1, n1, n2), (2, n2, n1), (2, n2, n3)]
]
if not CONTROL:
    attach(nodes, GRPC)
for _ in range(20):
    for number, link in old:
        link.call("/kv.Raft/Append", pb(1, number), pb(1, 1))
Grpc(n1, n3).call("/kv.Raft/Append", pb(1, 1), pb(1, 1))
