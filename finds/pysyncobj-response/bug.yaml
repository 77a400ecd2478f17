# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A follower's responses are held back until its leader leads again in a later term. The leader
# counts them for other entries at the same indexes, and commits these with two of five nodes.

about: responses of an earlier term reach a leader that was elected again
find: { violates: [durable, invariants], failed: 3 of 5 }
cluster: { adapter: pysyncobj, nodes: 5 }
load: { workload: set, clients: 16, keys: 1, rate: 150, sticky: half, timeout: 100ms, mix: { add: 1 } }
optional_steps: true
steps:
  - { name: minority, let: { old: leader, slow: random, near: random }, between: [[old, slow], rest], do: cut }
  - { name: held, from: slow, to: old, where: { payload: ">0" }, do: hold }
  - { for: 350ms }
  - { name: idle, load: pause }
  - { until: leader_elected, within: 3s }
  - { name: away, end: minority, between: [slow, rest], do: cut }
  - { for: 300ms }
  - { node: old, via: leader, do: transfer }
  - { until: leader_elected, within: 3s }
  - { end: idle, between: [[old, near], rest], do: cut }
  - { end: held, for: 500ms }
  - { end: away, for: 1500ms }
checks: [durable]
