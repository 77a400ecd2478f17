# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The leader and one follower are cut off from the other three. The leader is asked to remove two of
# these, and accepts both changes at once. Two of its three members are then on its side.

about: a leader without a majority removes two members
find: { violates: [durable], failed: 4 of 4 }
cluster: { adapter: pysyncobj, nodes: 5 }
load: { workload: set, clients: 10, keys: 1, rate: 30, sticky: true, timeout: 500ms, mix: { add: 1 } }
steps:
  - { let: { old: leader, its: random, removed: random 2 }, between: [[old, its], rest], do: cut }
  - { node: removed, do: remove, via: old }
  - { for: 4s }
checks: [durable]
