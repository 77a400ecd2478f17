# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The nodes are only killed, so the page cache stays.

about: all nodes end at once, after they have acknowledged writes
find: { violates: [durable, data, invariants, processes], failed: 5 of 5 }
cluster: { adapter: pysyncobj, nodes: 3, disk: ext4, sync_after_start: true }
load: { workload: set, clients: 4, rate: 100, timeout: 500ms }
steps:
  - { for: 500ms }
  - { node: any, do: kill, for: 100ms }
settle: 100ms
