cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { do: { loss: {} } }
  - { do: { loss: { chance: 1%, gemodel: { p: 1% } } } }
  - { do: { loss: { gemodel: { p: 1% }, correlation: 20% } } }
  - { do: { loss: { gemodel: { r: 1% } } } }
  - { do: { loss: { state: { p13: 60%, p14: 50% } } } }
  - { do: { loss: { chance: 1%, correlation: 100% } } }
  - { do: { loss: 0% } }
  - { do: loss }
# expect: error 3:19: `loss` has no chance or model
# expect: error 4:33: `gemodel` cannot be combined with `chance`
# expect: error 5:41: `correlation` can only be used with `chance`
# expect: error 6:30: `gemodel` needs `p`
# expect: error 7:28: p13 + p14 is more than 100%
# expect: error 8:46: with a correlation of 100% the first draw decides everything
# expect: error 9:19: with this chance the rule can never match
# expect: error 10:11: `loss` needs a value
