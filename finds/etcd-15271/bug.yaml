# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A watch that keeps up never records how far it has come. When its node installs a snapshot, it
# starts again at an old revision. Here n3 is cut off until it needs one, which takes 5,000 writes.

about: a node gets a snapshot while it is watched
find: { violates: [watch], says: twice, failed: 5 of 5 }
cluster: { adapter: "etcd:v3.5:small-log", nodes: 3 }
load:
  - { workload: watch, clients: 1, rate: 20, timeout: 300ms, watchers: 9, watch_for: 18s, mix: { write: 1 } }
  - { workload: register, clients: 20, rate: 700, timeout: 300ms, mix: { write: 1 } }
rules:
  - { name: n1 is to lead, node: n1, do: transfer, at: 100ms }
  - { name: n3 falls behind, between: [n3, rest], do: reject, at: 1s, for: 12s }
checks: [watch]
settle: 2s
