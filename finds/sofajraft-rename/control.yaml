# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# As bug.yaml, but the creation of the new file fails, so that n2 keeps the old one.

about: a node cannot create the file for its new term
find: { violates: [terms_hold], failed: 5 of 5 }
cluster: { adapter: sofajraft, nodes: 3, disk: ext4 }
load: { workload: set, clients: 2, keys: 1, rate: 20, timeout: 1s }
steps:
  - { name: n1 leads, node: n1, do: transfer, until: done }
  - { for: 1s }
  - { name: its disk fails, node: n2, do: { disk: { error: { of: create, files: "*raft_meta.tmp" } } } }
  - { until: done }
  - { name: n3 stands, node: n3, do: transfer, via: n1, optional: true }
  - { for: 1s }
  - { name: n2 is down, node: n2, do: kill }
  - { end: its disk fails, until: commit }
  - { name: n2 hears no leader, to: n2, where: { message: [append_entries, heartbeat] }, do: reset, optional: true }
  - { end: n2 is down, until: { from: n2, message: pre_vote_request }, within: 30s }
settle: 500ms
