# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same, but no connection of the leader reaches the follower.

about: the leader is cut off before it has connected to a follower
find: { violates: [progress], failed: 5 of 5 }
cluster: { adapter: vault, nodes: 3 }
load: { workload: set, clients: 2, rate: 10, timeout: 1s }
steps:
  - { name: away, let: { behind: random follower }, between: [behind, rest], do: cut }
  - { for: 2s }
  - { name: no packet, end: away, from: leader, to: behind, do: drop }
  - { for: 3s }
  - { between: [leader, rest], do: cut, expect: commit, within: 40s }
settle: 100ms
