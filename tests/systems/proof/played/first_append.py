"""A correct leader whose first append has entry 0, and no previous entry, as in Ratis."""

from stage import CONTROL, GRPC, Grpc, attach, cluster, pb

n1, n2, n3 = nodes = cluster()
first = 1 if CONTROL else 0
GRPC["append_entries"] = {
    "from": 2,
    "previous": {"term": "3.1", "index": "3.2"},
    "entries": {"each": 4, "term": 1, "index": 2, "hash": 3},
}
attach(nodes, GRPC)
for peer in n2, n3:
    link = Grpc(n1, peer).call(
        "/kv.Raft/Append", pb(1, 1, None, [pb(1, first, b"members")]), pb(1, 1)
    )
    link.call("/kv.Raft/Append", pb(1, 1, pb(1, first), [pb(1, first + 1, b"x=1")]), pb(1, 1))
