cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { do: { slot: 0s } }
  - { do: { slot: 30ms..10ms } }
  - { do: { slot: { every: 10ms..30ms, jitter: 5ms } } }
  - { do: { slot: { every: 10ms, jitter: 50ms } } }
  - { do: { slot: { packets: 3 } } }
# expect: error 3:19: a slot every 0s changes nothing
# expect: error 4:19: this range ends before it begins
# expect: error 5:48: `jitter` cannot be combined with a range
# expect: error 6:42: a jitter of 50ms is larger than 10ms
# expect: error 7:19: `slot` needs `every`
