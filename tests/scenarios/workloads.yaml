# yaml-language-server: $schema=schema.json
#
# Workloads: transactions, watches, locks and queues, while the leader is cut off and killed, and
# revisions are compacted and defragmented.

about: transactions, watches, locks and queues
cluster: { adapter: etcd, nodes: 3 }
load:
  - { workload: txn, clients: 3, keys: 3, rate: 30, per_key: 40, value_size: 200 }
  - { workload: watch, clients: 2, rate: 30, watchers: 2, mix: { write: 20, read: 5, compact: 1 } }
  - { workload: lock, clients: 3, keys: 2, rate: 15 }
  - { workload: queue, clients: 2, keys: 1, rate: 15 }
rules:
  - { name: defragment, node: any, do: defragment, at: 500ms, optional: true }
  - { name: cut the leader off, between: [leader, rest], do: drop, at: 1s, for: 3s }
  - { name: kill the leader, node: leader, do: kill, at: 6s, for: 1s }
settle: 1s
recovers_within: 30s
