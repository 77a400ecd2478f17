# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A follower defragments its database, which replaces the file. It then takes a snapshot, and its
# power fails. `disk: own` brings the old file back, because its directory was not synced.

about: a power failure of a node that has defragmented its database
find: { violates: [processes, rejoins], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.7:quick:small-log", nodes: 3, disk: own, sync_after_start: true }
load: { workload: set, clients: 6, rate: 200, timeout: 500ms, mix: { add: 1 } }
steps:
  - { let: { victim: random follower }, node: victim, do: defragment }
  - { until: done }
  - { for: 3s }
  - { node: victim, do: power_failure, for: 100ms }
settle: 500ms
