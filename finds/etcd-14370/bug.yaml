# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A cluster of one node answers a write while it is still saving it. Its disk is slow here, and its
# power fails just after an answer.

about: the only node loses power just after it has answered a write
find: { violates: [durable, linearizable, set], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.5", nodes: 1 }
load: { workload: set, clients: 2, keys: 1, rate: 50, timeout: 2s }
phases: [{ name: slow, at: 1s, for: 3s }]
rules:
  - { name: slow disk, node: n1, do: { disk: { slow: { by: 500ms, of: sync, files: "*.wal" } } }, at: 100ms, for: 2s }
  - { name: dark, on: write_answered, in: slow, do: power_failure, for: 200ms }
checks: [linearizable, durable]
lasts: 4s
settle: 500ms
