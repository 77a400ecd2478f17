# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A node stores one snapshot after the other, and is killed again and again. Sooner or later it has
# not yet shortened its journal, and drops it at its start, with all entries after the snapshot.

about: a node is killed just after it has stored a snapshot
find: { violates: [durable], failed: 5 of 5 }
cluster: { adapter: pysyncobj, nodes: 1, args: [--snapshot-every=3] }
load: { workload: set, clients: 4, keys: 1, per_key: 4000, rate: 100, timeout: 500ms }
steps:
  - { for: 200ms }
  - { node: n1, do: kill, for: 10ms }
  - { until: commit }
rounds: 40
checks: [durable]
