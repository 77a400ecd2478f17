# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The leader connects to a follower that is behind, and is cut off before its TLS handshakes are
# complete. The follower and the third node are a majority, and should elect a new leader.

about: the leader is cut off during its TLS handshakes with a follower
find: { violates: [progress], failed: 5 of 5 }
cluster: { adapter: vault, nodes: 3 }
load: { workload: set, clients: 2, rate: 10, timeout: 1s }
steps:
  - { name: away, let: { behind: random follower }, between: [behind, rest], do: cut }
  - { for: 2s }
  - { name: no data, end: away, from: leader, to: behind, where: { payload: ">0" }, do: drop }
  - { for: 3s }
  - { between: [leader, rest], do: cut, expect: commit, within: 40s }
settle: 100ms
