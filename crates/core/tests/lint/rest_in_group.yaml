# expect: error 5:12: `rest` has no other side here
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
groups:
  others: [rest]
rules: []
