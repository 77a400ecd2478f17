# expect: error 7:10: `victim` means `leader` here
# expect: error 8:9: `leader` depends on which node leads, and raftq cannot find that out
cluster: { protocol: etcd, nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
groups:
  victim: leader
  whoever: { leader: current }
  both: [victim, n3]
  few: [leader, n3]
rules:
  - { name: a, between: [victim, rest], do: drop }
  - { name: b, between: [whoever, rest], do: drop }
  - { name: c, between: [both, rest], do: drop }
  - { name: d, between: [few, rest], do: drop }
  - { name: e, on: leader_elected, between: [victim, rest], do: drop }
  - { name: f, node: victim, do: kill }
