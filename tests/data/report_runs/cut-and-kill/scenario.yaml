# yaml-language-server: $schema=../../scenarios/schema.json
about: A leader is cut off, and the next one killed.
cluster: { adapter: embedded, nodes: 3 }
load: { workload: register, clients: 2, keys: 2, rate: 25, timeout: 300ms }
warm_up: 200ms
settle: 200ms
rules:
  - { name: cut the leader off, between: [leader, rest], do: { drop: { heal: reset } }, at: 300ms, for: 1s }
  - { name: slow, from: n1, to: [n2, n3], do: { delay: 3ms }, at: 1500ms, for: 500ms }
  - { name: kill the leader, node: leader, do: kill, at: 2200ms, for: 500ms }
