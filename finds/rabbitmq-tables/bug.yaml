# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# Both nodes are killed, and start while they cannot reach each other. After healing each still
# waits for the tables of the other, because neither connects again.

about: nodes start during a partition
find: { violates: [recovers], failed: 5 of 5 }
cluster: { adapter: "rabbitmq:short-limits", nodes: 2 }
load: { workload: queue, clients: 1, rate: 2, timeout: 2s }
warm_up: 3s
steps:
  - { name: cut, between: [n1, n2], do: { reject: tcp_reset } }
  - { node: any, do: kill, for: 200ms }
  - { for: 22s }
checks: [recovers]
recovers_within: 40s
settle: 100ms
