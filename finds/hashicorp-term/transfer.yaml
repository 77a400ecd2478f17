# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# With pre-votes, a follower that only misses heartbeats does not raise its term. A transfer of the
# leadership makes it do so, while the leader's heartbeats go on.

about: a transfer of the leadership to a node with a slow disk
find: { violates: [invariants], failed: 3 of 3 }
cluster: { adapter: "hashicorp:v1.7:quick", nodes: 3 }
load: { workload: register, clients: 2, rate: 10 }
steps:
  - { load: pause }
  - { for: 500ms }
  - { let: { slow: random follower }, node: slow, do: { disk: { slow: 30ms } }, optional: true }
  - { name: the leader stays, from: slow, where: { message: vote_request }, do: { delay: 1s }, optional: true }
  - { for: 200ms }
  - { node: slow, do: transfer, via: leader, optional: true }
  - { for: 2s }
rounds: 4
settle: 100ms
