cluster:
  protocol: etcd
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - { name: n1 does not hear the leader, from: leader, to: n1, do: { drop: { what: data } }, at: 1s, for: 1s }
  - { name: all but one, between: [[leader, n2, n3], rest], do: drop, at: 3s, for: 1s }
  - { name: itself, from: leader, to: leader, do: { delay: 1ms } }
