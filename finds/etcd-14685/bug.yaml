# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# Before it defragments, a node commits its open transaction without recording up to which entry it
# has applied. If it is killed during the defragmentation, it applies these entries a second time.

about: a node is killed while it defragments
find: { violates: [replicas], says: digest of n3, failed: 4 of 5 }
cluster: { adapter: "etcd:v3.5", nodes: 3 }
load: { workload: register, clients: 3, rate: 100, mix: { write: 9, read: 1 } }
rules:
  - { name: n1 is to lead, node: n1, do: transfer, at: 100ms }
  - { name: slow copy, node: n3, do: { disk: { slow: { by: 1s, files: "db.tmp*" } } }, at: 500ms, for: 2s }
  - { name: defragment, node: n3, do: defragment, at: 1s }
  - { name: kill, node: n3, do: kill, at: 2s, for: 1s }
checks: [replicas]
settle: 1s
