# A slower cluster may be delayed for longer: this file is right.
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }
  max_rate: 1000
rules:
  - do: { delay: 60s }
