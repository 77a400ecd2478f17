# expect: warning 9:13: it never matches: `e` takes every packet before
cluster: { protocol: etcd, nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, on: leader_elected, do: reset }
  - { name: b, where: { message: heartbeat }, do: stall }
  - { name: c, where: { first: 3 }, do: reset }
  - { name: d, between: [current leader, rest], do: reset }
  - { name: e, do: reset }
  - { name: f, where: { message: heartbeat }, do: stall }
