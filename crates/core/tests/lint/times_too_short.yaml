# expect: error 9:10: 1us is shorter than 1ms
# expect: error 10:12: 2us is shorter than 1ms
# expect: error 12:10: 999us is shorter than 1ms
# expect: error 16:12: it would start again after 0s, but lasts 1ms
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }
rules:
  - do: drop
    for: 1us
    every: 2us
  - do: drop
    for: 999us
    every: 1ms
  - do: drop
    for: 1ms
    every: 0s
