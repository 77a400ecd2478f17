# expect: error 9:31: this is not a number or a comparison
# expect: error 10:31: `=>` is not a comparison
# expect: error 11:34: no number meets this
# expect: error 12:31: no number meets this
# expect: error 13:31: this is not a number or a comparison
# expect: error 14:31: expected a number, or a comparison such as ">3", found a list
cluster: { protocol: etcd, nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, where: { term: ">" }, do: stall }
  - { name: b, where: { term: "=>3" }, do: stall }
  - { name: c, where: { entries: "<0" }, do: stall }
  - { name: d, where: { term: ">18446744073709551615" }, do: stall }
  - { name: e, where: { term: -1 }, do: stall }
  - { name: f, where: { term: [3] }, do: stall }
  - { name: g, where: { term: 3, entries: ">= 2" }, do: stall }
  - { name: h, where: { term: "<=3", entries: "=0" }, do: stall }
