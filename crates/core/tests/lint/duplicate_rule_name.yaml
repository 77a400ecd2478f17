# expect: error 7:13: two rules have the name `cut`
# expect: error 9:5: two rules have the name `rule 4`
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - { name: cut, between: [n1, n2], do: drop }
  - { name: cut, between: [n1, n3], do: drop }
  - { name: rule 4, between: [n2, n3], do: drop }
  - { where: { port: 1 }, do: accept }
