# The protocol of the embedded node, which raftq also has a decoder for.
name: embedded-described
framing:
  length: u32be@0
  preamble: { line: raftq- }
body: protobuf
kind:
  field: 1
  values:
    3: append_entries
    4: append_answer
    5: vote_request
    6: vote_answer
    7: snapshot
    8: heartbeat
    9: heartbeat_answer
    14: timeout_now
    15: { kind: other, read: true }
    16: { kind: other, read: true }
    17: pre_vote_request
    18: pre_vote_answer
  otherwise: other
all: { to: 2, from: 3, term: 4 }
vote_request: { last: { index: 6, term: 5 }, commit: 8 }
vote_answer: { granted: { not: 10 } }
append_entries:
  previous: { index: 6, term: 5 }
  commit: 8
  entries: { each: 7, term: 2, index: 3, hash: [1, 4, 6] }
append_answer: { granted: { not: 10 }, index: 6, commit: 8 }
heartbeat: { commit: 8, read: 12 }
heartbeat_answer: { commit: 8, read: 12 }
snapshot: { last: { index: 9.2.2, term: 9.2.3 } }
