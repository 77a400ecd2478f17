# expect: error 9:5: duplicate key `at`
# expect: error 11:1: duplicate key `seed`
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [n1, n2]
    do: drop
    at: 1s
    at: 2s
seed: 1
seed: 2
