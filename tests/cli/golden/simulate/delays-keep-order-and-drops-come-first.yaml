# pcap: raftrs-0-startup
# Written out whole: jitter that keeps the order of a connection, and a chance behind it.
cluster:
  nodes: { n1: "10.77.0.1:7000", n2: "10.77.0.2:7000", n3: "10.77.0.3:7000" }
seed: 3
rules:
  - { name: lost, from: n2, to: n3, where: { chance: 40% }, do: drop }
  - { name: slow, from: [n1, n3], do: { delay: { by: 20ms, jitter: 15ms } } }
