# yaml-language-server: $schema=../../scenarios/schema.json
about: A leader that is cut off answers from memory.
cluster: { adapter: embedded, nodes: 3 }
load: { workload: register, clients: 4, keys: 1, rate: 120, timeout: 200ms, sticky: true, per_key: 300 }
warm_up: 100ms
settle: 100ms
rules:
  - { name: the leader alone, between: [leader, rest], do: drop, at: 200ms, for: 1500ms }
