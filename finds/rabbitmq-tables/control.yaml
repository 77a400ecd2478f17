# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# Both nodes are killed, and start one after the other.

about: a node starts while its peer waits for it
find: { violates: [recovers], failed: 5 of 5 }
cluster: { adapter: "rabbitmq:short-limits", nodes: 2 }
load: { workload: queue, clients: 1, rate: 2, timeout: 2s }
warm_up: 3s
steps:
  - { name: down, node: n2, do: kill }
  - { node: n1, do: kill, for: 200ms }
  - { for: 12s }
checks: [recovers]
recovers_within: 40s
settle: 100ms
