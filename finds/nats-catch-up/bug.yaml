# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The leader is cut off while its clients write, so its log ends with entries that are never
# committed. After healing it has to replace them, and is still behind half a minute later.

about: a deposed leader has to drop the end of its log
find: { violates: [replicas], failed: 5 of 5 }
cluster: { adapter: nats, nodes: 3 }
load: { workload: register, clients: 12, keys: 2, rate: 90, sticky: true, timeout: 100ms, mix: { write: 1 } }
rules:
  - { name: cut, between: [leader, rest], do: { drop: { heal: reset } }, at: 300ms, for: 11s }
checks: [replicas]
settle: 500ms
