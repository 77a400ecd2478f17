# pcap: raftrs-loopback-127.0.0.x-0-startup
# Written out whole. From a loopback anybody may dial: a recording does not tell who did.
cluster:
  unattributed: drop
  nodes: { n1: "127.0.0.1:7000", n2: "127.0.0.2:7000", n3: "127.0.0.3:7000" }
rules:
  - { name: cut, between: [n1, rest], do: drop, optional: true }
