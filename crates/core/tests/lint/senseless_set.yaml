# expect: error 11:14: this rule has no links
# expect: error 13:21: `rest` is on both sides
# expect: error 15:20: `rest` is empty
# expect: error 17:11: `rest` is empty
# expect: error 20:5: `between` cannot be combined with `from` or `to`
# expect: error 22:14: `between` takes exactly two node sets
# expect: error 24:21: this rule has no links
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [n1, n1]
    do: drop
  - between: [rest, rest]
    do: drop
  - between: [any, rest]
    do: drop
  - from: rest
    do: drop
  - between: [n1, n2]
    from: n1
    do: drop
  - between: [n1, n2, n3]
    do: drop
  - { from: n1, to: [n1], do: drop }
