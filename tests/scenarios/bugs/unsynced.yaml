# yaml-language-server: $schema=../schema.json
#
# Unsynced: syncs fail on all nodes, and then the power fails. A node that has gone on has
# acknowledged writes that are on no disk.

about: syncs fail before a power failure
cluster: { adapter: embedded, nodes: 3 }
load: { workload: set, clients: 3, keys: 1, rate: 100, per_key: 1000, timeout: 500ms }
rules:
  - { name: syncs fail, node: any, do: { disk: { error: sync } }, at: 500ms, for: 1500ms, optional: true }
  - { name: dark, node: any, do: power_failure, at: 1500ms, for: 1s }
settle: 1s
