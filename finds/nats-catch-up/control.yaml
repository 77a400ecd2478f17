# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same cut, but of a follower: its log has no entries to replace.

about: a follower has to catch up
find: { violates: [replicas], failed: 5 of 5 }
cluster: { adapter: nats, nodes: 3 }
load: { workload: register, clients: 12, keys: 2, rate: 90, sticky: true, timeout: 100ms, mix: { write: 1 } }
rules:
  - { name: cut, between: [random 1 followers, rest], do: { drop: { heal: reset } }, at: 300ms, for: 11s }
checks: [replicas]
settle: 500ms
