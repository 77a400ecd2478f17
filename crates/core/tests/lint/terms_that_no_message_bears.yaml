# expect: error 5:51: terms begin with 1: the rule can never match
# expect: error 6:31: terms begin with 1: the rule can never match
cluster: { protocol: etcd, nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, where: { message: heartbeat, term: "<1" }, do: stall }
  - { name: b, where: { term: 0 }, do: stall }
  - { name: c, where: { term: "<2" }, do: stall }
