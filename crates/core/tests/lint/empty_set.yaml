# expect: error 7:9: this list is empty
# expect: error 9:11: this list is empty
# expect: error 11:15: this list is empty
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
groups:
  left: []
rules:
  - from: []
    do: drop
  - between: [[], n1]
    do: drop
