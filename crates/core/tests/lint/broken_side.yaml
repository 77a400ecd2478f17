# expect: error 6:11: expected a word, found a map
# A side that cannot be read is not taken for `any`, whose rest would be empty.
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - from: { a: b }
    to: rest
    do: drop
