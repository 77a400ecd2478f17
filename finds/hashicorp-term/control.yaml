# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same, but the heartbeat arrives before the election timeout.

about: a heartbeat that reaches a new candidate with a slow disk
find: { violates: [invariants], failed: 5 of 5 }
cluster: { adapter: "hashicorp:v1.5:quick", nodes: 3 }
load: { workload: register, clients: 2, rate: 10 }
steps:
  - { let: { slow: random follower }, node: slow, do: { disk: { slow: 100ms } }, optional: true }
  - { load: pause }
  - { for: 1s }
  - { from: leader, to: slow, do: hold, for: 50ms }
  - { for: 1s }
rounds: 2
settle: 100ms
