cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { where: { proto: udp }, do: { reject: tcp_reset } }
  - { where: { proto: udp }, do: { reject: host_unreachable } }
  - { where: { proto: udp }, do: { reject: unreachable } }
# expect: error 3:34: UDP has no connections to reset or to stall
# expect: error 5:44: `unreachable` is not valid here
