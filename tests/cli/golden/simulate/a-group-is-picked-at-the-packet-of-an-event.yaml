# pcap: etcd34-3-election-after-SIGKILL-leader
cluster:
  protocol: etcd
  nodes: { n1: "10.77.0.1:2380", n2: "10.77.0.2:2380", n3: "10.77.0.3:2380" }
groups: { others: random 2 followers }
rules:
  - { name: first append, on: leader_elected, from: leader, to: others, where: { first: 1 }, do: { drop: { what: data } }, for: 1s }
