# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# NATS JetStream acknowledges writes before they are synced; by default it syncs every two minutes.
# Clients add to sets, and then the power of all three nodes fails.

about: a power failure of all nodes while clients add to sets
cluster: { adapter: "nats:v2.12.1", nodes: 3, disk: own }
load: { workload: set, clients: 6, keys: 3, per_key: 3000, timeout: 2s, rate: 60, mix: { add: 30, read: 1 } }
rules:
  - { name: power failure, node: any, do: power_failure, at: 10s, for: 1s }
checks: [linearizable, durable, recovers]
