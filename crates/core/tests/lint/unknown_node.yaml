# expect: error 7:11: there is no node or group `n4`
# expect: error 8:14: there is no node or group `n22`
# expect: error 10:9: there is no node or group `everybody`
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - from: n4
    to: [n2, n22]
    do: drop
  - to: everybody
    do: drop
