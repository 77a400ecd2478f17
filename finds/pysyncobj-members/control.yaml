# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same cut, but the leader is asked to remove only one member.

about: a leader without a majority removes one member
find: { violates: [durable], failed: 4 of 4 }
cluster: { adapter: pysyncobj, nodes: 5 }
load: { workload: set, clients: 10, keys: 1, rate: 30, sticky: true, timeout: 500ms, mix: { add: 1 } }
steps:
  - { let: { old: leader, its: random, removed: random }, between: [[old, its], rest], do: cut }
  - { node: removed, do: remove, via: old }
  - { for: 4s }
checks: [durable]
