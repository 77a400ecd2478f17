# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# All members start with empty directories, as those of a new cluster do. Each is killed as soon as
# it has created its log, which has no members yet, and is started again.

about: members are killed in their first start
find: { violates: [recovers], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.7", nodes: 3, disk: ext4 }
load: { workload: register, clients: 1, rate: 5 }
rules:
  - { name: the log is created, node: any, do: { disk: { hold: { after: rename, files: "*/wal" } } }, for: 8s }
  - { name: a new cluster, node: any, do: wipe, at: 1s }
  - { name: all are killed, node: any, do: kill, at: 6s, for: 500ms }
checks: [recovers]
settle: 100ms
recovers_within: 15s
