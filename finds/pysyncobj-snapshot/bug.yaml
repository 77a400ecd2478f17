# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The leader is cut off while calls wait in its log. The others go on, and compact their logs. After
# healing it gets the new commit index before the snapshot, and answers the calls that were waiting.

about: a deposed leader needs a snapshot
find: { violates: [durable], failed: 3 of 5 }
cluster: { adapter: pysyncobj, nodes: 3, args: [--snapshot-every=10] }
load: { workload: set, clients: 6, keys: 1, rate: 30, per_key: 4000, timeout: 5s, sticky: true, mix: { add: 1 } }
rules:
  - { name: snapshots take time, node: any, do: { disk: { slow: 20ms } }, at: 100ms, for: 14s }
  - { name: cut, between: [leader, rest], do: reject, at: 500ms, for: 2500ms, every: 5s, times: 3 }
checks: [durable]
settle: 500ms
