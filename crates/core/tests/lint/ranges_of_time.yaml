# expect: error 12:25: this range ends before it begins
# expect: error 13:26: this range has only one end
# expect: error 14:38: it may start again after 2s, and may last 3s
# expect: error 15:26: a rule that lasts 0s can never match
# expect: error 16:26: 500us is shorter than 1ms
# expect: error 17:25: this is not a duration
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }
rules:
  - { do: drop, at: 1s..2s, for: 1s..2s, every: 2s..9s, times: 3 }
  - { do: drop, at: 500ms .. 2s, for: 1s..1s }
  - { do: drop,     at: 3s..2s }
  - { do: drop,     for: 3s.. }
  - { do: drop, for: 1s..3s, every:  2s..5s }
  - { do: drop,     for: 0s..1s }
  - { do: drop,     for: 500us..1s }
  - { do: drop,     at: 1s..2s..3s }
