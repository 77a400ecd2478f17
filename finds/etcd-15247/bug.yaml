# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A leader whose disk hangs does not learn that it was deposed. It takes the leases for expired that
# clients now renew at its successor, and has them revoked when its disk works again.

about: the disk of the leader hangs while clients renew their leases
find: { violates: [lock], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.5", nodes: 3 }
load: { workload: lock, clients: 6, keys: 4, rate: 30, timeout: 300ms, mix: { renew: 1 } }
rules:
  - { name: the disk hangs, node: leader, do: { disk: hang }, at: 500ms, for: 6s }
checks: [lock]
settle: 2s
