# expect: error 5:41: this delay can take 10s
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - { at: switch, from: n1, to: n2, do: { delay: { by: 10s } } }
