cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { do: { rate: { bits: 1mbit, limit: 4s } } }
# expect: error 3:11: this delay can take 4s: at 20000 packets/s this holds 80000 packets; the limit is 61440
