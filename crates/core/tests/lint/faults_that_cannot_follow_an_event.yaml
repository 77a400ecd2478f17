# expect: error 6:54: `transfer` cannot follow an event
# expect: error 7:42: `rest` has no other side here
# expect: error 8:42: `candidate` has no meaning here
cluster: { protocol: etcd, nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, on: leader_elected, node: leader, do: transfer }
  - { name: b, on: leader_elected, node: rest, do: kill }
  - { name: c, on: leader_elected, node: candidate, do: kill }
  - { name: d, on: leader_elected, node: leader, do: kill, for: 2s, times: 3 }
  - { name: e, on: first_entry, do: crash }
  - { name: f, from: leader, where: { message: append_entries, entries: ">0", every_nth: 3 }, do: pause, on: leader_elected }
