# expect: error 6:9: this delay can take 4s: at 20000 packets/s this holds 80000 packets; the limit is 61440
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [n1, n2]
    do: { delay: { by: 2s, jitter: 500ms, distribution: normal } }
