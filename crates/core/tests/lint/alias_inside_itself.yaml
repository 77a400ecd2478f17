# expect: error 5:14: this alias is inside the value that it repeats
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
groups:
  a: &a [n1, *a]
rules: []
