# expect: error 9:34: `message` needs a protocol, and the cluster has none
# expect: error 10:43: `term` needs a protocol, and the cluster has none
# expect: error 11:20: an event needs a protocol, and the cluster has none
# expect: error 12:36: `leader: current` needs a protocol, and the cluster has none
# expect: error 13:22: `leader: current` needs a protocol, and the cluster has none
# expect: error 14:32: `group` needs a protocol, and the cluster has none
cluster: { nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, where: { message: vote_request }, do: stall }
  - { name: b, where: { entries: 1, term: 2 }, do: stall }
  - { name: c, on: leader_elected, between: [leader, rest], do: drop }
  - { name: d, between: [{ leader: current }, rest], do: drop }
  - { name: e, from: current leader, to: rest, do: stall }
  - { name: f, where: { group: g }, do: stall }
