# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# All nodes lose power on ext4, while their journals are only in the page cache.

about: all nodes end at once, after they have acknowledged writes
find: { violates: [durable, data, invariants, processes], failed: 5 of 5 }
cluster: { adapter: pysyncobj, nodes: 3, disk: ext4, sync_after_start: true }
load: { workload: set, clients: 4, rate: 100, timeout: 500ms }
steps:
  - { for: 500ms }
  - { node: any, do: power_failure, for: 100ms }
settle: 100ms
