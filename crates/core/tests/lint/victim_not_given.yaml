# expect: error 6:15: the group `victim` has no nodes
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
groups: { victim: }
rules:
  - between: [victim, rest]
    do: drop
  - between: [victim, n1]
    do: drop
