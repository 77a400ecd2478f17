cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { do: { delay: { by: 10ms, jitter: 5ms, table: nowhere.dist } } }
  - { do: { delay: { by: 10ms, table: nowhere.dist } } }
  - { do: { delay: { by: 10ms, jitter: 1ms, table: nowhere.dist, distribution: normal } } }
  - { do: { delay: { by: 10ms, correlation: 20% } } }
# expect: error 3:52: cannot read
# expect: error 4:39: `table` describes a jitter, but there is none
# expect: error 4:39: cannot read
# expect: error 5:45: `table` cannot be combined with `distribution`
# expect: error 6:45: `correlation` describes a jitter, but there is none
