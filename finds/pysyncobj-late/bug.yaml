# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# One message of the leader reaches a follower after newer ones. The follower drops the entries that
# it has acknowledged since, and is elected with the vote of a node that never had them.
# n3 leads first, since of two nodes the one with the higher address dials.

about: an old message reaches a follower just before its leader is lost
find: { violates: [durable], failed: 4 of 5 }
cluster: { adapter: pysyncobj, nodes: 3 }
load: { workload: set, clients: 6, keys: 1, rate: 30, sticky: half, timeout: 200ms, mix: { add: 1 } }
steps:
  - { node: n3, do: transfer }
  - { for: 500ms }
  - { name: late, let: { old: leader, one: random, other: rest }, from: old, to: one, where: { payload: ">0", first: 1 }, do: late }
  - { name: behind, between: [other, rest], do: cut }
  - { until: commit }
  - { for: 200ms }
  - { node: old, do: pause }
  - { for: 100ms }
  - { end: [late, behind], until: commit }
rounds: 3
checks: [durable]
