# yaml-language-server: $schema=../schema.json
#
# Dark: the power of all nodes fails after their first snapshot, while clients write.

about: a power failure after a snapshot
cluster: { adapter: embedded, nodes: 3, args: [--snapshot-every=200] }
load: { workload: set, clients: 3, keys: 1, rate: 100, per_key: 1000, timeout: 500ms }
rules:
  - { name: dark, node: any, do: power_failure, at: 2s..3s, for: 200ms }
settle: 1s
