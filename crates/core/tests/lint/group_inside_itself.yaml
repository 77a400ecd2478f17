# expect: error 7:6: the group `a` is inside itself
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
groups:
  a: [n1, b]
  b: c
  c: a
rules:
  - between: [a, rest]
    do: drop
