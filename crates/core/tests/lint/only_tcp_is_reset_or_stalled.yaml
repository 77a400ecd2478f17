# expect: error 10:43: UDP has no connections to reset or to stall
# expect: error 11:43: UDP has no connections to reset or to stall
# expect: error 12:28: this action is never reached
# expect: error 13:28: this action is never reached
# expect: error 14:29: this `stall` is empty
# expect: error 15:31: `stall` has no key `reset`
# expect: error 16:50: two actions in one map
cluster: { nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, where: { proto: udp }, do: reset }
  - { name: b, where: { proto: udp }, do: { stall: { reset_after: 1s } } }
  - { name: c, do: [reset, drop] }
  - { name: d, do: [stall, { delay: 1ms }] }
  - { name: e, do: { stall: {} } }
  - { name: f, do: { stall: { reset: 1s } } }
  - { name: g, do: { stall: { reset_after: 1s }, delay: 1ms } }
  - { name: h, do: [{ delay: 1ms }, { stall: { reset_after: 1s } }] }
