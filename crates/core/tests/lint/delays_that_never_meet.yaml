# Delays that exclude each other are not added up: this file is right.
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - { from: n1, where: { proto: tcp }, do: { delay: 3s } }
  - { from: n1, where: { proto: udp }, do: { delay: 3s } }
  - { from: n2, for: 5s, do: { delay: 3s } }
  - { from: n2, at: 5s, do: { delay: 3s } }
  - { from: n3, to: n1, do: [{ delay: 3s }, accept] }
  - { from: n3, do: { delay: 3s } }
