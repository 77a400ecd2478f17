cluster: { protocol: etcd, nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { between: [leader, rest], do: drop, at: 2s, for: 1s }
  - { name: follows, between: [{ leader: current }, rest], do: drop, at: 4s }
