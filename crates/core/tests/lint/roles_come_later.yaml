# expect: error 5:15: `leader` depends on which node leads, and raftq cannot find that out
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [leader, rest]
    do: drop
