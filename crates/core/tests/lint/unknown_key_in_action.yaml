# expect: error 8:29: `delay` has no key `jitted`
# expect: error 10:11: an action has no key `dorp`
# expect: error 12:19: `drop` has no key `wht`
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [n1, n2]
    do: { delay: { by: 1ms, jitted: 1ms } }
  - between: [n1, n3]
    do: { dorp: {} }
  - between: [n1, n3]
    do: { drop: { wht: data } }
