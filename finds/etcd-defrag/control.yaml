# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same without the defragmentation.

about: a power failure of a node that has taken a snapshot
find: { violates: [processes, rejoins], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.7:quick:small-log", nodes: 3, disk: own, sync_after_start: true }
load: { workload: set, clients: 6, rate: 200, timeout: 500ms, mix: { add: 1 } }
steps:
  - { for: 3s }
  - { node: random follower, do: power_failure, for: 100ms }
settle: 500ms
