# expect: error 5:31: no cluster can commit within 0s
cluster:
  nodes: { n1: 10.0.0.1:1, n2: 10.0.0.2:1 }
steps:
  - { expect: commit, within: 0s }
