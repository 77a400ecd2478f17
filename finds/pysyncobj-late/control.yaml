# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same faults, but no message is late.

about: a leader is lost while a follower is behind
find: { violates: [durable], failed: 4 of 5 }
cluster: { adapter: pysyncobj, nodes: 3 }
load: { workload: set, clients: 6, keys: 1, rate: 30, sticky: half, timeout: 200ms, mix: { add: 1 } }
steps:
  - { node: n3, do: transfer }
  - { for: 500ms }
  - { let: { old: leader, one: random, other: rest } }
  - { name: behind, between: [other, rest], do: cut }
  - { until: commit }
  - { for: 200ms }
  - { node: old, do: pause }
  - { for: 100ms }
  - { end: behind, until: commit }
rounds: 3
checks: [durable]
