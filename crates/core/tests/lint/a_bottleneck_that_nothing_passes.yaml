cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { do: { rate: { bits: 1mbit, limit: 1ms } } }
# expect: warning 3:41: a packet of 1500 bytes takes 12ms, so none ever passes
