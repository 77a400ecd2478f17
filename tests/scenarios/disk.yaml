# yaml-language-server: $schema=schema.json
#
# Disk: all disks are slow, that of the leader hangs, and one is full and fails. Its node may exit, but the
# cluster must not give a wrong answer. Faults are optional because some systems never sync, or
# write only to mapped memory or preallocated space.

about: a disk is slow, hangs, is full and fails
cluster: { adapter: embedded, nodes: 3, disk: own }
load: { workload: register, clients: 6, keys: 3, rate: 150, timeout: 500ms }
nodes: { victim: random 1 }
rules:
  - { name: slow, node: any, do: { disk: { slow: { by: 10ms, jitter: 5ms } } }, at: 500ms, for: 1s, optional: true }
  - { name: hangs, node: leader, do: { disk: hang }, at: 2s, for: 2s, optional: true }
  - { name: full, node: victim, do: { disk: full }, at: 5s, for: 1s, optional: true }
  - { name: a sync fails, node: victim, do: { disk: { error: { of: sync, times: 1 } } }, at: 8s, for: 1s, optional: true }
settle: 2s
