# yaml-language-server: $schema=schema.json
#
# Power: the leader loses power, then all nodes at once. Their disks keep only what was synced, and
# in the second failure parts of the rest. No acknowledged write may be missing. Clients add to sets,
# because in a register the next write would hide the loss.

about: power failures of the leader and of all nodes
cluster: { adapter: embedded, nodes: 3, disk: own }
load: { workload: set, clients: 6, keys: 3, rate: 100, per_key: 1000, timeout: 500ms }
rules:
  - { name: the leader goes dark, node: leader, do: power_failure, at: 1s, for: 1s }
  - { name: all go dark, node: any, do: { power_failure: { torn: true } }, at: 6s, for: 500ms }
settle: 2s
