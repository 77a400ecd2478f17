# Violates `linearizable`.
# before: 3 of 3: above 36.8 % with 95 % confidence
# after:  3 of 3: above 36.8 % with 95 % confidence
cluster: { adapter: "etcd:v3.5", nodes: 1 }
seed: 1
load:
  - { workload: set, clients: 1, keys: 1, rate: 50, timeout: 2s }
warm_up: 500ms
phases:
  - { name: slow, at: 1s, for: 3s }
rules:
  - { name: slow disk, node: n1, do: { disk: { slow: { by: 500ms, files: "*.wal", of: sync } } }, at: 100ms, for: 2s }
  - { name: dark, on: write_answered, in: slow, do: power_failure, for: 200ms }
settle: 500ms
checks: [linearizable, durable]
