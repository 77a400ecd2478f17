# expect: error 8:5: expected a rule to be a map of keys and values, found `drop`
# expect: error 9:14: expected `where` to be a map of keys and values, found `tcp`
# expect: error 10:13: expected a word, found a map
# expect: error 11:14: this is not a whole number
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - drop
  - { where: tcp, do: drop }
  - { from: { a: b }, do: drop }
  - { times: 1.5, do: drop }
