"""A correct Raft whose .proto file has sint64. n2 leads term 2, and brings n3 and n1 up to date."""

from stage import CONTROL, GRPC, Grpc, attach, cluster, pb

n1, n2, n3 = nodes = cluster()
kind, z = ("int64", 1) if CONTROL else ("sint64", 2)  # on the wire, a positive sint64 is doubled
GRPC["proto"] = {
    "text": f"""syntax = "proto3"; package kv;
message Entry {{ uint64 term = 1; bytes command = 2; }}
message Request {{ uint64 term = 1; uint64 id = 2; {kind} index = 3; uint64 log_term = 4;
                   repeated Entry entries = 5; {kind} commit = 6; }}
message Answer {{ uint64 term = 1; bool ok = 2; }}
service Raft {{ rpc Vote(Request) returns (Answer); rpc Append(Request) returns (Answer); }}"""
}
GRPC["append_entries"] |= {"previous": {"index": "index", "term": "log_term"}, "commit": "commit"}
attach(nodes, GRPC)
log = [pb(1, b"a"), pb(1, b"b"), pb(2, b"c"), pb(2, b"d")]
Grpc(n2, n3).call("/kv.Raft/Append", pb(2, 2, 0, 0, log), pb(2, 1))
Grpc(n2, n1).call("/kv.Raft/Append", pb(2, 2, 2 * z, 1, log[2:]), pb(2, 1))
