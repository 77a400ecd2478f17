# expect: error 9:11: there is no node or group `n7`
# expect: error 10:9: this duration has no unit
# expect: error 11:9: unknown action `dorp`
# expect: error 13:15: there is no node or group `left`
# expect: error 14:18: this duration has no unit
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - from: n7
    at: 5
    do: dorp
  - name: second
    between: [left, n1]
    do: { delay: 20 }
