# expect: warning 7:9: dropping one direction stops both over TCP, because
# The others say what they mean, or are not one way, or not TCP.
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - from: n1
    do: drop
  - { from: n2, do: { drop: { what: packets } } }
  - { from: n3, do: { drop: { what: data } } }
  - { from: n3, to: n2, where: { proto: udp }, do: drop }
  - { between: [n2, n3], do: drop }
