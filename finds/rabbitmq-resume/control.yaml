# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same, but the connection is reset at the call before, whose failure the node handles.

about: a connection is lost a moment earlier
find: { violates: [rejoins], evidence: [status], failed: 5 of 5 }
cluster: { adapter: "rabbitmq:short-limits", nodes: 3 }
load: { workload: queue, clients: 1, rate: 2, timeout: 2s }
warm_up: 100ms
steps:
  - { name: cut, let: { a: random follower }, between: [a, rest], do: cut, for: 7s }
  - { until: { from: a, contains: node_info } }
  - { name: reset, from: sender, to: receiver, where: { first: 1 }, do: reset, for: 500ms }
checks: [recovers]
settle: 100ms
