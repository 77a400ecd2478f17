# yaml-language-server: $schema=schema.json
#
# Clock: the leader's clock jumps back just before it is cut off, so a lease by the wall clock would
# last too long. Then other clocks jump ahead, flicker, and run fast.

about: clocks jump, flicker and drift
cluster: { adapter: embedded, nodes: 3 }
load: { workload: register, clients: 6, keys: 3, rate: 150, timeout: 300ms, sticky: true }
rules:
  - { name: back, node: leader, do: { clock: { jump: -30s } }, at: 800ms, for: 4s }
  - { name: the leader alone, between: [leader, rest], do: drop, at: 1s, for: 3s }
  - { name: ahead, node: leader, do: { clock: { jump: +1h } }, at: 5s, for: 2s }
  - { name: flickers, node: followers, do: { clock: strobe }, at: 5s, for: 2s }
  - { name: fast, node: random, do: { clock: { drift: 20%, which: both } }, at: 7s, for: 2s }
settle: 2s
