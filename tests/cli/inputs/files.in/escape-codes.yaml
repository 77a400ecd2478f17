cluster:
  nodes: { n1: 10.0.0.1:1, n2: 10.0.0.2:1 }
rules:
  - { name: "a\e[2J\x9b31m", do: drop }
  - { name: b, from: "n3\e]0;x\a", do: drop }
