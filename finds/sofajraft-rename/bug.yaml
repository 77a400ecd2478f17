# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# n2 cannot rename the new file with its term and its vote, and deletes the old one. After its restart it
# hears no leader, so that its pre-vote shows its term.

about: renames fail while a node stores its term
find: { violates: [terms_hold], failed: 5 of 5 }
cluster: { adapter: sofajraft, nodes: 3, disk: ext4 }
load: { workload: set, clients: 2, keys: 1, rate: 20, timeout: 1s }
steps:
  - { name: n1 leads, node: n1, do: transfer, until: done }
  - { for: 1s }
  - { name: its disk fails, node: n2, do: { disk: { error: { of: rename, files: "*raft_meta" } } } }
  - { until: done }
  - { name: n3 stands, node: n3, do: transfer, via: n1, optional: true }
  - { for: 1s }
  - { name: n2 is down, node: n2, do: kill }
  - { end: its disk fails, until: commit }
  - { name: n2 hears no leader, to: n2, where: { message: [append_entries, heartbeat] }, do: reset, optional: true }
  - { end: n2 is down, until: { from: n2, message: pre_vote_request }, within: 30s }
settle: 500ms
