# expect: error 7:10: a rule that lasts 0s can never match
# expect: error 11:12: a rule that starts 0 times can never match
# expect: error 15:20: this number is out of range
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - for: 0s
    do: drop
  - every: 5s
    for: 1s
    times: 0
    do: drop
  - where: { proto: udp, flow: new }
    do: drop
  - where: { port: 0 }
    do: drop
