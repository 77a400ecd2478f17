# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same, but the leader is killed, so that its kernel closes the connection.

about: the leader is killed while it sends a snapshot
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
  - { end: slow, node: leader, do: kill, expect: commit, within: 20s }
settle: 100ms
