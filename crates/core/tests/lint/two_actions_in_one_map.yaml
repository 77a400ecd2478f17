# expect: error 6:24: two actions in one map
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [n1, n2]
    do: { delay: 20ms, drop: { what: data } }
