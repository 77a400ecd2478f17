# expect: error 7:38: a jitter of 30ms is larger than the delay of 20ms
# expect: error 8:18: a delay of 0s does nothing
# expect: error 9:18: `delay` needs `by`
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - do: { delay: { by: 20ms, jitter: 30ms } }
  - do: { delay: 0s }
  - do: { delay: { jitter: 30ms } }
