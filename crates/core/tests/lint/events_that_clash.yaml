# expect: error 12:40: `at` cannot be combined with `on`
# expect: error 13:43: `every` cannot be combined with `on`
# expect: error 14:23: `after` needs `on`: it counts from an event
# expect: error 15:20: `leader_elect` is not valid here
# expect: error 16:43: 1us is shorter than 1ms
# expect: error 17:43: a rule that starts 0 times can never match
# expect: error 18:23: `times` needs `every` or `on`
# expect: error 19:43: this is not a whole number
# expect: error 20:41: a rule that lasts 0s can never match
cluster: { protocol: etcd, nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, on: leader_elected, at: 2s, do: drop }
  - { name: b, on: leader_elected, every: 2s, for: 1s, do: drop }
  - { name: c, after: 2s, do: drop }
  - { name: d, on: leader_elect, do: drop }
  - { name: e, on: leader_elected, after: 1us, do: drop }
  - { name: f, on: leader_elected, times: 0, do: drop }
  - { name: g, times: unlimited, do: drop }
  - { name: h, on: leader_elected, times: many, do: drop }
  - { name: i, on: leader_elected, for: 0s, do: drop }
  - { name: j, on: leader_elected, times: unlimited, for: 1s, after: 0s, do: drop }
  - { name: k, every: 2s, for: 1s, times: unlimited, do: drop }
