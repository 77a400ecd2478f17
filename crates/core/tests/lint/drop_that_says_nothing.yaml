# expect: error 8:29: this `drop` is empty
# expect: error 9:37: `helt` is not valid here
# What is kept may be said without saying what is dropped.
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - { between: [n1, n2], do: { drop: { keep: held } } }
  - { from: n1, do: { drop: {} } }
  - { from: n2, do: { drop: { keep: helt } } }
