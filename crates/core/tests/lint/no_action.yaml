# expect: error 6:5: a rule needs `do`
# expect: error 8:9: this list is empty
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [n1, n2]
  - between: [n1, n3]
    do: []
