# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# n2 asks for votes, and is killed before it has stored its term and its own vote. After its restart it
# hears no leader, so that its pre-vote shows its term.

about: a candidate is killed before it has stored its vote
find: { violates: [terms_hold], failed: 5 of 5 }
cluster: { adapter: "sofajraft:v1.4.0", nodes: 3, disk: ext4 }
load: { workload: set, clients: 2, keys: 1, rate: 20, timeout: 1s }
steps:
  - { name: n1 leads, node: n1, do: transfer, until: done }
  - { for: 1s }
  - { name: its vote waits, node: n2, do: { disk: { hold: { before: rename, files: "*raft_meta" } } } }
  - { until: done }
  - { name: n2 stands, node: n2, do: transfer, via: n1, optional: true }
  - { for: 1s }
  - { name: n2 is down, node: n2, do: kill }
  - { until: done }
  - { end: its vote waits, until: commit }
  - { name: n2 hears no leader, to: n2, where: { message: [append_entries, heartbeat] }, do: reset, optional: true }
  - { end: n2 is down, until: { from: n2, message: pre_vote_request }, within: 30s }
settle: 500ms
