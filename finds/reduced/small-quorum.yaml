# Violates `linearizable`.
# before: 3 of 3: above 36.8 % with 95 % confidence
# after:  2 of 3: 66.7 %, between 9.4 % and 99.2 % with 95 % confidence
cluster: { adapter: "embedded:small-log", args: ["--bug=small-quorum"], nodes: 3 }
seed: 2536851426
load:
  - { workload: set, clients: 1, keys: 1, rate: 40, sticky: false, timeout: 500ms }
recovers_within: 30s
warm_up: 300ms
rules:
  - { name: reject 3, between: [leader, rest], do: reject, at: 500ms, for: 1s }
settle: 500ms
