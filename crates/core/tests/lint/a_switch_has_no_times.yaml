# expect: error 8:26: `every` cannot be combined with `at: switch`
# expect: error 9:26: `times` cannot be combined with `at: switch`
# expect: error 10:31: `at` cannot be combined with `on`
cluster:
  protocol: etcd
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - { at: switch, every: 30s, for: 5s, between: [n1, n2], do: drop }
  - { at: switch, times: 3, for: 5s, between: [n1, n2], do: drop }
  - { on: leader_elected, at: switch, between: [n1, n2], do: drop }
  - { at: switch, for: 5s, between: [n1, n2], do: drop }
  - { at: switch, between: [n1, n2], do: drop }
