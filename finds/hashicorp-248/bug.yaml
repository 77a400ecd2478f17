# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A follower begins a snapshot of its own while it receives the leader's. Its own is older and ends
# later, and the follower then forgets the entries that it has just acknowledged.

about: a follower takes a snapshot while it receives one
find: { violates: [invariants], says: responded with a log that ends, failed: 5 of 5 }
cluster: { adapter: "hashicorp:v1.5:small-log:long-timeouts", nodes: 3 }
load: { workload: register, clients: 4, keys: 32, rate: 100, mix: { write: 1 }, value_size: 16KiB }
steps:
  - { let: { behind: random follower }, between: [behind, rest], do: cut, name: away }
  - { for: 700ms }
  - { load: pause, name: idle }
  - { for: 200ms }
  - { node: leader, do: compact, for: 1ms }
  - { name: slow, from: leader, to: behind, do: { rate: 8mbit } }
  - { end: away, until: { to: behind, message: snapshot }, within: 10s }
  - { for: 150ms }
  - { node: behind, do: compact, for: 1ms }
  - { for: 2s }
settle: 100ms
