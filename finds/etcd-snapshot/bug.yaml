# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# n3 is down until it needs a snapshot. It gets one, but no later entries, so it has nothing more to
# sync. Then its power fails. It starts with its old database, and takes that for the new one.

about: a power failure of a follower after it has installed a snapshot
find: { violates: [durable, replicas], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.5.16:small-log", nodes: 3, disk: ext4 }
load: { workload: set, clients: 6, keys: 1, rate: 100, per_key: 4000, timeout: 500ms, mix: { add: 1 } }
rules:
  - { name: n3 is down, node: n3, do: kill, at: 100ms, for: 5900ms }
  - { name: the others restart, node: [n1, n2], do: kill, at: 4s, for: 100ms }
  - { name: no more entries, from: n3, where: { message: append_answer, granted: true }, node: [n1, n2], do: kill, at: 6s, for: 2s }
  - { name: n3 goes down again, node: n3, do: power_failure, at: 8500ms, for: 200ms }
checks: [durable, replicas]
settle: 500ms
recovers_within: 20s
