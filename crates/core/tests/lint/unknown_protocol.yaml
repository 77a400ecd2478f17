# expect: error 3:13: `etdc` is not valid here
cluster:
  protocol: etdc
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }
rules:
  - { where: { message: vote_request }, do: stall }
