# expect: error 6:21: `random 2 followers` depends on which node leads
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  # A number behind the word changes nothing: who follows has to be known first.
  - between: [rest, random 2 followers]
    do: drop
