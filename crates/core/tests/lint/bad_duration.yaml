# expect: error 13:9: this duration has no unit
# expect: error 14:10: a duration cannot be negative
# expect: error 15:12: `days` is not a unit of time
# expect: error 17:9: this is not a duration
# expect: error 18:10: this duration is longer than a year
# expect: error 19:18: this duration has no unit
# expect: error 21:9: expected a duration such as 10s, found a list
# expect: error 24:10: a duration cannot contain `-`
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [n1, n2]
    at: 10
    for: -5s
    every: 30days
    do: drop
  - at: soon
    for: 99999h
    do: { delay: 20 }
  - between: [n1, n2]
    at: [1s]
    do: drop
  - between: [n1, n2]
    for: 5s-10s
    do: drop
