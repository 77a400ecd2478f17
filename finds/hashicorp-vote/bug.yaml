# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# n1 has last voted for n2. It is killed when it has stored the term of its next vote, but not yet the
# candidate. n2, which has missed acknowledged writes, stands in that term. n1 takes the request for a
# repeated one, and grants it without comparing logs.

about: a node is killed between the two writes of its vote
find: { violates: [votes_up_to_date, durable], failed: 5 of 5 }
cluster: { adapter: "hashicorp:v1.7:uneven-timeouts", nodes: 3, disk: ext4 }
load: { workload: set, clients: 3, keys: 1, rate: 30, timeout: 500ms, mix: { add: 1 } }
steps:
  - { name: idle, load: pause }
  - { for: 500ms }
  - { name: n1 votes for n2, node: n2, do: transfer, for: 500ms }
  - { name: n1 misses an election, node: n1, do: kill }
  - { until: done }
  - { name: n3 leads, node: n3, do: transfer, until: done }
  - { end: n1 misses an election, until: { from: n1, message: append_answer, granted: true } }
  - { name: late order, from: n3, to: n2, where: { message: timeout_now }, do: late }
  - { name: n2 is to stand, node: n2, do: transfer, via: n3, optional: true, for: 500ms }
  - { name: n2 gets no entries, from: n3, to: n2, where: { message: append_entries, entries: ">0" }, do: reset }
  - { end: idle, until: commit }
  - { for: 500ms }
  - { name: idle again, load: pause }
  - { for: 700ms }
  # Each write of Bolt has two syncs. n1 writes its term, the term of its vote, and the candidate.
  - { name: half a vote, node: n1, do: { disk: { hold: { after: sync, files: "*raft.db", count: 4 } } } }
  - { until: done }
  - { name: n1 stands, node: n1, do: transfer, via: n3, optional: true }
  - { for: 700ms }
  - { name: n3 is cut off, between: [n1, n3], do: cut, optional: true }
  - { name: n1 restarts, node: n1, do: kill, for: 100ms }
  - { end: half a vote, for: 1s }
  - { end: late order, until: { from: n1, to: n2, message: vote_answer } }
  - { for: 1s }
settle: 500ms
recovers_within: 20s
