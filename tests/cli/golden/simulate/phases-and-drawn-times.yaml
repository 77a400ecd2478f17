# pcap: etcd34-1-idle-heartbeats
cluster:
  protocol: etcd
  nodes: { n1: "10.77.0.1:2380", n2: "10.77.0.2:2380", n3: "10.77.0.3:2380" }
seed: 7
phases:
  - { name: calm, for: 1s }
  - { name: lossy, for: 1s..2s }
  - { name: slow, for: 10s, overlap: 200ms }
rules:
  - { name: lost, in: lossy, from: any, where: { chance: 20% }, do: drop, for: 100ms..200ms, every: 300ms..400ms }
  - { name: late, in: slow, from: leader, do: { delay: { by: 8ms, jitter: 2ms } }, at: 0s..500ms, for: 1s }
  - { name: at first, from: n3, do: accept, for: 100ms..300ms }
