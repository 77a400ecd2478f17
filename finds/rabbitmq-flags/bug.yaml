# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# Both nodes are killed, and start together. Resets keep them from exchanging feature flags early,
# and one is slow from the start of its Mnesia. The other one asks it to enable a flag of a plugin
# that it has not loaded yet, and exits.

about: a node starts faster than its peer
find: { violates: [processes], failed: 3 of 5 }
cluster: { adapter: "rabbitmq:short-limits", nodes: 2 }
load: { workload: queue, clients: 1, rate: 2, timeout: 2s }
warm_up: 100ms
steps:
  - { name: no check of the peer, where: { contains: node_info }, do: reset }
  - { node: any, do: kill, for: 200ms }
  - { until: { contains: negotiate_protocol } }
  - { let: { fast: sender, slow: receiver }, until: { from: slow, contains: negotiate_protocol } }
  - { name: no early join, from: slow, to: fast, where: { first: 1 }, do: reset }
  - { node: slow, do: { cpu: 5% }, for: 7s }
checks: [queue]
settle: 100ms
