# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same with the disk of a follower.

about: the disk of a follower hangs while clients renew their leases
find: { violates: [lock], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.5", nodes: 3 }
load: { workload: lock, clients: 6, keys: 4, rate: 30, timeout: 300ms, mix: { renew: 1 } }
rules:
  - { name: the disk hangs, node: random 1 followers, do: { disk: hang }, at: 500ms, for: 6s }
checks: [lock]
settle: 2s
