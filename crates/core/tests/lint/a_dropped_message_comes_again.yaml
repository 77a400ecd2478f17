# expect: warning 5:72: a dropped message is not lost: TCP sends its segment again, and it arrives late
# expect: warning 6:54: a dropped message is not lost: TCP sends its segment again, and it arrives late
cluster: { protocol: etcd, nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, from: n1, to: n2, where: { message: vote_request }, do: drop }
  - { name: b, where: { message: vote_request }, do: { drop: { what: data } } }
  - { name: c, where: { message: append_entries, entries: ">0", first: 3 }, do: { delay: 50ms } }
