# expect: error 8:21: `icmp` is not valid here
# expect: error 8:33: `old` is not valid here
# expect: error 9:25: `ack` is not valid here
# expect: error 10:15: `maybe` is not true or false
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - where: { proto: icmp, flow: old }
    do: { drop: { what: ack } }
    optional: maybe
