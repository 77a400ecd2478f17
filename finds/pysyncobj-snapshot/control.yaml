# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same faults, but logs are not compacted, so the deposed leader gets entries.

about: a deposed leader needs no snapshot
find: { violates: [durable], failed: 3 of 5 }
cluster: { adapter: pysyncobj, nodes: 3 }
load: { workload: set, clients: 6, keys: 1, rate: 30, per_key: 4000, timeout: 5s, sticky: true, mix: { add: 1 } }
rules:
  - { name: snapshots take time, node: any, do: { disk: { slow: 20ms } }, at: 100ms, for: 14s }
  - { name: cut, between: [leader, rest], do: reject, at: 500ms, for: 2500ms, every: 5s, times: 3 }
checks: [durable]
settle: 500ms
