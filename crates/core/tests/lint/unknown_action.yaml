# expect: error 8:9: unknown action `dropp`
# expect: error 10:9: `delay` needs a value
# expect: error 12:9: this action is empty
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [n1, n2]
    do: dropp
  - between: [n1, n3]
    do: delay
  - between: [n1, n3]
    do: {}
