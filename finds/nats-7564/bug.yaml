# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# NATS JetStream acknowledges writes before they are synced; by default it syncs every two minutes.
# Clients add to sets, and then the power of all three nodes fails.
# `disk: ext4` leaves out another loss: NATS does not sync the directories of its new files.

about: a power failure of all nodes while clients add to sets
find: { violates: [data, durable, linearizable, set, replicas], failed: 5 of 5 }
cluster: { adapter: "nats:v2.12.1", nodes: 3, disk: ext4 }
load: { workload: set, clients: 6, keys: 3, per_key: 3000, timeout: 2s, rate: 60, mix: { add: 30, read: 1 } }
rules:
  - { name: power failure, node: any, do: power_failure, at: 10s, for: 1s }
# With stale reads `durable` cannot hold, so it is not named. A violation of it is still reported.
checks: [linearizable, recovers]
