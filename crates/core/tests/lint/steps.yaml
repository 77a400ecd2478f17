# expect: error 16:13: `sender` has no meaning here
# expect: error 17:36: `for` is the length of a step that waits for nothing
# expect: error 18:7: `within` needs `until` or `expect`
# expect: error 19:7: this step has no `do`
# expect: error 20:5: `heel` is not valid here
# expect: error 21:12: no step `nothing` is in force here
# expect: error 22:14: `n1` already means nodes
# expect: error 23:22: `via` is only for `remove` and `transfer`
# expect: error 24:28: what a step holds is released when its rule ends
# expect: error 25:7: `expect` needs a time limit
# expect: error 26:7: a step does one thing
# expect: error 27:5: this step waits for a client while the load is paused
cluster:
  nodes: { n1: 10.0.0.1:1, n2: 10.0.0.2:1 }
steps:
  - { from: sender, do: cut }
  - { do: cut, until: { port: 1 }, for: 1s }
  - { within: 1s, do: cut }
  - { from: n1, for: 1s }
  - heel
  - { end: nothing }
  - { let: { n1: random } }
  - { node: n1, via: n2, do: kill }
  - { do: { hold: { until: 5s } } }
  - { expect: commit }
  - { load: pause, do: cut, for: 1s }
  - { load: pause, until: commit }
