# expect: error 5:10: `etcd` has one Raft group, without a name
# expect: error 8:43: `etcd` has one Raft group, without a name
cluster:
  protocol: etcd
  group: g1
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }
rules:
  - { where: { message: heartbeat, group: g1 }, do: stall }
