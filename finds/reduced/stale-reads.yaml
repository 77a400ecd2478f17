# Violates `linearizable`.
# before: 3 of 3: above 36.8 % with 95 % confidence
# after:  3 of 3: above 36.8 % with 95 % confidence
cluster: { adapter: "embedded:small-log", args: ["--bug=stale-reads"], nodes: 1 }
seed: 2536851426
load:
  - { workload: set, clients: 1, keys: 1, rate: 40, sticky: false, timeout: 500ms }
recovers_within: 30s
warm_up: 300ms
rules:
  - { name: power_failure 4, node: any, do: power_failure, at: 500ms, for: 500ms }
settle: 500ms
