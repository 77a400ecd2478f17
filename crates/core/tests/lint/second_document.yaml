# expect: error 5:1: a second YAML document begins here
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules: []
---
rules: []
