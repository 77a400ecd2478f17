# expect: error 7:16: this action is never reached
# expect: error 9:18: this action is never reached
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [n1, n2]
    do: [drop, { delay: 20ms }]
  - between: [n1, n3]
    do: [accept, drop]
