# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same, but the members are killed just before their log gets its name. raftq also reports that
# all data is gone, which the `wipe` has caused.

about: members are killed before they have a log
find: { violates: [recovers], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.7", nodes: 3, disk: ext4 }
load: { workload: register, clients: 1, rate: 5 }
rules:
  - { name: the log is prepared, node: any, do: { disk: { hold: { before: rename, files: "*/wal" } } }, for: 8s }
  - { name: a new cluster, node: any, do: wipe, at: 1s }
  - { name: all are killed, node: any, do: kill, at: 6s, for: 500ms }
checks: [recovers]
settle: 100ms
recovers_within: 15s
