# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same cut of a follower, whose log has no entries that the others do not have.

about: a follower is more than one message behind
find: { violates: [rejoins], failed: 5 of 5 }
cluster: { adapter: pysyncobj, nodes: 3 }
load: { workload: set, clients: 12, keys: 4, rate: 200, per_key: 1000, sticky: half, timeout: 200ms, mix: { add: 1 } }
rules:
  - { name: cut, between: [random follower, rest], do: cut, at: 500ms, for: 15s }
checks: [rejoins]
