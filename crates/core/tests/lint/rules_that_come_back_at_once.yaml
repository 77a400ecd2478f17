cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { do: drop, for: 1s, every: 1s }
