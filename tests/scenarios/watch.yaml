# yaml-language-server: $schema=schema.json
#
# Watch: clients follow the changes of several keys, and go on at another node every second, while
# nodes are cut off, paused and killed.

about: watches across partitions and restarts
cluster: { adapter: etcd, nodes: 3 }
load: { workload: watch, clients: 3, keys: 4, rate: 60 }
rules:
  - { name: cut the leader off, between: [leader, rest], do: drop, at: 1s, for: 3s }
  - { name: pause one, node: random, do: pause, at: 5s, for: 1s }
  - { name: kill one, node: random, do: kill, at: 7s, for: 1s }
settle: 1s
recovers_within: 30s
