# expect: error 14:36: there is no previous phase to overlap
# expect: error 16:13: two phases have the name `two`
# expect: error 17:5: a phase needs `for`
# expect: error 18:5: a phase needs `name`
# expect: error 19:38: 6s is longer than `two`, which may last 5s
# expect: error 20:45: `overlap` cannot be combined with `at`
# expect: error 21:24: the phase `four` is shorter than 1ms
# expect: error 22:28: a phase has no key `fro`
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }
rules:
  - { in: one, do: drop }
phases:
  - { name: one, for: 5s, overlap: 1s }
  - { name: two, for: 5s..8s }
  - { name: two, for: 5s }
  - { name: unsaid }
  - { for: 5s }
  - { name: three, for: 2s, overlap: 6s }
  - { name: both, for: 2s, at: 1s, overlap: 1s }
  - { name: four, for: 0s }
  - { name: five, for: 1s, fro: 1s }
