# expect: error 5:3: `cluster` has no key `maxrate`
# expect: error 8:5: a rule has no key `form`
# expect: error 9:5: a rule has no key `colour`
cluster:
  maxrate: 5
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }
rules:
  - form: n1
    colour: red
    do: drop
