cluster:
  protocol: etcd
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380, n4: 10.77.0.4:2380 }
seed: 7
groups:
  bridge: random
  alone: random
rules:
  - { name: slow, between: [bridge, alone], do: { delay: 1ms }, at: 1s }
  - { name: cut, between: [bridge, alone], do: drop, at: 2s }
