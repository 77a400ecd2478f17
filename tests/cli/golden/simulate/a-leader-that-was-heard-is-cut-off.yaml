# pcap: etcd34-3-election-after-SIGKILL-leader
# Rules on roles, bound by what the packets tell; the whole output is pinned by its digest.
cluster:
  protocol: etcd
  nodes: { n1: "10.77.0.1:2380", n2: "10.77.0.2:2380", n3: "10.77.0.3:2380" }
seed: 7
rules:
  - { name: cut the leader off, between: [leader, rest], do: drop, at: 2s, for: 1s, every: 4s }
  - { name: slow, from: n1, do: { delay: { by: 5ms, jitter: 3ms, order: free } } }
  - name: a random one
    between: [random, rest]
    where: { chance: 30% }
    do: { drop: { what: data } }
    at: 500ms
    for: 500ms
    every: 2s
