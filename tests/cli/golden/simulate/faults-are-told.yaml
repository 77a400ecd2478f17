# pcap: etcd34-4-partition-leader-isolated-and-heal
# A host that crashed is silent until it would be started again; a killed process only for moments.
cluster:
  protocol: etcd
  nodes: { n1: "10.77.0.1:2380", n2: "10.77.0.2:2380", n3: "10.77.0.3:2380" }
seed: 1
rules:
  - { name: crash a follower, node: random 1 followers, do: crash, at: 1s, for: 2s, every: 6s, times: 3 }
  - { name: kill who appends, from: any, where: { message: append_entries }, do: kill, at: 5s, for: 1s }
