cluster: { adapter: "embedded:small-log", args: ["--bug=small-quorum"], nodes: 3 }
seed: 2536851426
load:
  - { workload: register, clients: 6, keys: 2, rate: 90, sticky: true, timeout: 500ms }
  - { workload: set, clients: 3, keys: 2, rate: 40, sticky: false, timeout: 500ms }
recovers_within: 30s
warm_up: 300ms
rules:
  - { name: cut 1, between: [leader, rest], do: drop, at: 300ms, for: 3700ms }
  - { name: kill 2, node: any, do: kill, at: 4s, for: 400ms }
  - { name: reject 3, between: [leader, rest], do: reject, at: 5100ms, for: 2900ms }
  - { name: power_failure 4, node: any, do: power_failure, at: 8s, for: 400ms }
lasts: 8900ms
settle: 500ms
