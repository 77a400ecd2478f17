# expect: error 5:7: tags are not used in rule files
# expect: error 8:5: merge keys are not supported
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
seed: !!int 7
rules:
  - &base { between: [n1, n2], do: drop }
  - <<: *base
    between: [n1, n3]
    do: drop
