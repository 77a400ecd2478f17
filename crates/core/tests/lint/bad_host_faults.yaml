cluster: { nodes: { n1: 10.0.0.1:1, n2: 10.0.0.2:1 } }
rules:
  - { node: n1, do: { disk: slow } }
  - { node: n1, do: { disk: ful } }
  - { node: n1, do: { disk: { slow: 1ms, error: sync } } }
  - { node: n1, do: { clock: { jump: 30 } } }
  - { node: n1, do: { clock: { jump: -1s, which: monotonic } } }
  - { node: n1, do: { clock: { which: both } } }
  - { node: n1, do: { cpu: { pause: 1s, every: 1s } } }
  - { node: n1, do: { memory: 64 } }
  - { node: n1, do: { command: [] } }
  - { node: n1, do: { command: id, undone: id } }
  - { node: n1, do: { disk: { slow: { rate: 0MB/s } } } }
  - { do: power_failure }
# expect: error 3:29: `slow` needs a value
# expect: error 4:29: `ful` is not valid here
# expect: error 5:29: `disk` takes exactly one fault
# expect: error 6:38: this duration has no unit
# expect: error 7:30: the monotonic clock never goes back
# expect: error 8:30: this changes no clock
# expect: error 9:28: the node would never run between these pauses
# expect: error 10:31: no program fits into so few bytes
# expect: error 11:32: this list is empty
# expect: error 12:36: a command has no key `undone`
# expect: error 13:45: this is zero
# expect: error 14:11: `power_failure` acts on a process, and no `node` is given
