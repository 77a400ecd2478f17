# expect: error 6:7: this is not a whole number
# expect: error 7:9: expected `groups` to be a map of keys and values, found a list
# expect: error 8:8: `rules` is a list, not a map
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
seed: "seven"
groups: [n1]
rules: { do: drop }
