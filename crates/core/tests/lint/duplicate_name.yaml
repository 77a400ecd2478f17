# expect: error 7:5: duplicate key `n2`
# expect: error 10:3: `n1` is already a node
# expect: error 12:3: duplicate key `left`
cluster:
  nodes:
    n2: 10.77.0.2:2380
    n2: 10.77.0.3:2380
    n1: 10.77.0.1:2380
groups:
  n1: n2
  left: n1
  left: n2
rules: []
