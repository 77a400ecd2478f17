cluster:
  nodes: { n1: "127.0.0.2:7000", n2: "127.0.0.3:7000", n3: "127.0.0.4:7000" }
  protocol:
    framing: grpc
    calls: { /kv.Raft/Vote: vote_request, /kv.Raft/Append: append_entries }
    all: { term: 1 }
    vote_request: { from: 2, last: { index: 3, term: 4 } }
    vote_answer: { granted: 2 }
    append_entries:
      from: 2
      previous: { index: 3, term: 4 }
      commit: 6
      entries: { each: 5, term: 1, hash: 2 }
    append_answer: { granted: 2 }
rules:
  - { from: n3, to: n1, where: { message: vote_request, port: 7000 }, do: { delay: 100ms } }
