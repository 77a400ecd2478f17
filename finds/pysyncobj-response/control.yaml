# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same, but no response is held back.

about: a leader is elected again, and is cut off with one follower
find: { violates: [durable, invariants], failed: 3 of 5 }
cluster: { adapter: pysyncobj, nodes: 5 }
load: { workload: set, clients: 16, keys: 1, rate: 150, sticky: half, timeout: 100ms, mix: { add: 1 } }
optional_steps: true
steps:
  - { name: minority, let: { old: leader, slow: random, near: random }, between: [[old, slow], rest], do: cut }
  - { for: 350ms }
  - { name: idle, load: pause }
  - { until: leader_elected, within: 3s }
  - { name: away, end: minority, between: [slow, rest], do: cut }
  - { for: 300ms }
  - { node: old, via: leader, do: transfer }
  - { until: leader_elected, within: 3s }
  - { end: idle, between: [[old, near], rest], do: cut }
  - { for: 500ms }
  - { end: away, for: 1500ms }
checks: [durable]
