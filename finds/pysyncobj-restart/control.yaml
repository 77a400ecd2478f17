# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same kills, but the node stores no snapshot.

about: a node without a snapshot is killed
find: { violates: [durable], failed: 5 of 5 }
cluster: { adapter: pysyncobj, nodes: 1, args: [--snapshot-every=100000] }
load: { workload: set, clients: 4, keys: 1, per_key: 4000, rate: 100, timeout: 500ms }
steps:
  - { for: 200ms }
  - { node: n1, do: kill, for: 10ms }
  - { until: commit }
rounds: 40
checks: [durable]
