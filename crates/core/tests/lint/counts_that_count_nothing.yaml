# expect: error 7:50: `first: 0` matches nothing
# expect: error 8:54: `every_nth: 0` matches nothing
# expect: error 9:54: `every_nth: 1` matches every packet
# expect: error 10:50: this is not a whole number
cluster: { nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, from: n1, to: n2, where: { first: 0 }, do: { delay: 1ms } }
  - { name: b, from: n1, to: n2, where: { every_nth: 0 }, do: { delay: 1ms } }
  - { name: c, from: n1, to: n2, where: { every_nth: 1 }, do: { delay: 1ms } }
  - { name: d, from: n1, to: n2, where: { first: "two" }, do: { delay: 1ms } }
  - { name: e, from: n1, to: n2, where: { first: 2, every_nth: 2 }, do: { delay: 1ms } }
