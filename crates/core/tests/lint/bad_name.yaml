# expect: error 8:5: `any` cannot be the name of a node
# expect: error 9:5: `a b` cannot be the name of a node
# expect: error 11:3: `leader` cannot be the name of a group
# expect: error 13:11: this cannot name a rule
cluster:
  nodes:
    n1: 10.77.0.1:2380
    any: 10.77.0.2:2380
    a b: 10.77.0.3:2380
groups:
  leader: n1
rules:
  - name: " "
    do: drop
