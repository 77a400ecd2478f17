# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A follower is cut off until it has paused itself. When it resumes, one connection is reset while
# it asks a peer for its feature flags. The node stays stopped, though its process runs.

about: a connection is lost while a paused node resumes
find: { violates: [rejoins], evidence: [status], failed: 5 of 5 }
cluster: { adapter: "rabbitmq:short-limits", nodes: 3 }
load: { workload: queue, clients: 1, rate: 2, timeout: 2s }
warm_up: 100ms
steps:
  - { name: cut, let: { a: random follower }, between: [a, rest], do: cut, for: 7s }
  - { until: { from: a, contains: rabbit_feature_flags } }
  - { name: reset, from: sender, to: receiver, where: { first: 1 }, do: reset, for: 500ms }
checks: [recovers]
settle: 100ms
