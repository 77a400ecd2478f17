cluster: { adapter: ./adapter.yaml }
load: { workload: register, clients: 6, keys: 1, rate: 60, sticky: half, timeout: 200ms, mix: { read: 3, write: 1 } }
warm_up: 300ms
settle: 100ms
steps:
  - { between: [leader, rest], do: cut }
  - { until: commit }
  - { for: 1500ms }
