# expect: error 13:26: `candidate` has no meaning here
# expect: error 14:46: `candidate` has no meaning here
# expect: error 15:26: `leader` is determined when the rule becomes active, but `leader: current` follows elections
# expect: error 16:36: `past` is not valid here
# expect: error 17:26: expected a word, found a map
# expect: error 18:49: `rest` is on both sides
# expect: error 19:43: the cluster has too few nodes: `random 4`
# expect: error 20:45: this rule has no links: both sides are the same node
# expect: error 21:32: `leader: current` can only be used in `from`, `to` or `between`
# expect: error 22:54: there is no node or group `who`
cluster: { protocol: etcd, nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, between: [candidate, rest], do: drop }
  - { name: b, on: leader_elected, between: [candidate, rest], do: drop }
  - { name: c, between: [leader, { leader: current }], do: drop }
  - { name: d, between: [{ leader: past }, rest], do: drop }
  - { name: e, between: [{ follower: current }, rest], do: drop }
  - { name: f, on: term_change, between: [rest, rest], do: drop }
  - { name: g, on: term_change, between: [random 4, rest], do: drop }
  - { name: h, on: leader_elected, between: [leader, leader], do: drop }
  - { name: i, node: { leader: current }, do: kill }
  - { name: j, on: leader_elected, between: [leader, who], do: drop }
  - { name: k, on: election_started, between: [candidate, n3], do: drop }
