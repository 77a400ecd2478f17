# expect: error 13:21: unknown phase `stom`
# expect: error 14:34: 30s is after the end of `storm`, which may last only 20s
# expect: error 15:34: 25s is after the end of `storm`, which may last only 20s
# expect: error 16:66: 40s is after the end of `storm`, which may last only 20s
# expect: error 17:21: unknown phase `elsewhere`
cluster:
  protocol: etcd
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }
phases:
  - { name: calm, for: 5s }
  - { name: storm, for: 20s..30s }
rules:
  - { do: drop, in: stom }
  - { do: drop, in: storm, at:   30s }
  - { do: drop, in: storm, at:   1s..25s }
  - { between: [leader, rest], do: accept, in: storm,     after: 40s, on: leader_elected }
  - { do: drop, in: elsewhere }
  - { do: accept, in: storm, at: 5s, for: 1h }
