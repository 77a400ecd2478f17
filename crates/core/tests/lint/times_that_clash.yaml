# expect: error 7:14: `times` needs `every`
# expect: error 8:12: `every` needs `for`
# expect: error 11:12: it would start again after 5s, but lasts 10s
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - { times: 3, do: drop }
  - every: 10s
    do: drop
  - for: 10s
    every: 5s
    do: drop
