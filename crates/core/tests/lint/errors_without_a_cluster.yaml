# expect: error -: the rule file has no `cluster`
# expect: error 6:10: a rule that lasts 0s can never match
# expect: error 8:9: this duration has no unit
rules:
  - between: [n1, n2]
    for: 0s
    do: drop
  - at: 5
    do: drop
