# expect: error 6:47: from 5s on, the delays of `one`, `two` add up to 4s on n1 -> n2: at 20000 packets/s this holds 80000 packets; the limit is 61440
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - { name: one, from: n1, do: { delay: 2s } }
  - { name: two, to: n2, at: 5s, for: 5s, do: { delay: 2s } }
  - { name: elsewhere, from: n3, to: n1, do: { delay: 2s } }
  - { name: later, from: n1, at: 10s, do: { delay: 1s } }
