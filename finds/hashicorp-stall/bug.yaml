# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A follower receives a snapshot over a slow link, and the leader is cut off in the middle of it.
# The follower and the third node are a majority, and should elect a new leader.

about: the leader is cut off while it sends a snapshot
find: { violates: [progress], failed: 5 of 5 }
cluster: { adapter: "hashicorp:v1.5:small-log", nodes: 3 }
load: { workload: register, clients: 4, keys: 32, rate: 60, mix: { write: 1 }, value_size: 16KiB }
steps:
  - { let: { behind: random follower }, between: [behind, rest], do: cut, name: away }
  - { for: 2s }
  - { node: leader, do: compact, for: 1ms }
  - { name: slow, from: leader, to: behind, do: { rate: 1mbit } }
  - { end: away, until: { to: behind, message: snapshot }, within: 10s }
  - { for: 1s }
  - { between: [leader, rest], do: cut, expect: commit, within: 20s }
settle: 100ms
