# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A follower with a slow disk hears nothing for a little longer than its election timeout. In some
# rounds the leader's heartbeat then arrives while the follower stores its next term.

about: a heartbeat that reaches a new candidate with a slow disk
find: { violates: [invariants], failed: 5 of 5 }
cluster: { adapter: "hashicorp:v1.5:quick", nodes: 3 }
load: { workload: register, clients: 2, rate: 10 }
steps:
  - { let: { slow: random follower }, node: slow, do: { disk: { slow: 100ms } }, optional: true }
  - { load: pause }
  - { for: 1s }
  - { from: leader, to: slow, do: hold, for: 500ms }
  - { for: 1s }
rounds: 6
settle: 100ms
