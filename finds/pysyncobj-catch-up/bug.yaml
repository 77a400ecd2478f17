# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The leader is cut off, and collects entries that are never committed. The others write more than
# one message holds. After healing, the new leader never finds where the two logs agree.

about: a deposed leader is more than one message behind
find: { violates: [rejoins], failed: 5 of 5 }
cluster: { adapter: pysyncobj, nodes: 3 }
load: { workload: set, clients: 12, keys: 4, rate: 200, per_key: 1000, sticky: half, timeout: 200ms, mix: { add: 1 } }
rules:
  - { name: cut, between: [leader, rest], do: cut, at: 500ms, for: 15s }
checks: [rejoins]
