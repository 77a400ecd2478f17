cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { do: { reorder: 25% } }
  - { do: [{ delay: 10ms }, { reorder: {} }] }
  - { do: [{ delay: 10ms }, { reorder: { gap: 0 } }] }
# expect: error 3:11: no delay comes before `reorder` in this rule, so there is nothing to overtake
# expect: error 4:40: if every packet overtakes, none is delayed
# expect: error 5:47: this number is out of range
