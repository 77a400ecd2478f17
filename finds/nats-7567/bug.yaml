# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# While n1 is cut off, n2 and n3 acknowledge writes. The power of n2 fails, which takes them, since
# they were not synced. n1 and n2 then go on without them, while n3 has them.
# `disk: ext4` leaves out another loss: NATS does not sync the directories of its new files.

about: a power failure of one node, between two partitions
find: { violates: [durable, invariants], failed: 5 of 5 }
cluster: { adapter: "nats:v2.12.1", nodes: 3, disk: ext4 }
load: { workload: set, clients: 3, keys: 1, per_key: 3000, rate: 30, mix: { add: 1 } }
rules:
  - { name: the periodic sync, node: any, do: { command: sync -f $NODE_DATA }, at: 100ms, for: 500ms }
  - { name: n1 is cut off, between: [n1, rest], do: reject, at: 1s, for: 12s }
  - { name: power failure, node: n2, do: power_failure, at: 12s, for: 1s }
  - { name: n3 is cut off, between: [n3, rest], do: reject, at: 12s, for: 14s }
# With stale reads `durable` cannot hold, so it is not named. A violation of it is still reported.
checks: [linearizable, invariants]
