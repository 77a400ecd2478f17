# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# As bug.yaml, but the disk works again before the leader is cut off.

about: a leader steps down after its autopilot has waited for the disk
find: { violates: [rejoins], evidence: [status], failed: 5 of 5 }
cluster: { adapter: "vault:short-limits", nodes: 3, disk: ext4 }
load: { workload: register, clients: 3, keys: 1, rate: 10, timeout: 1s }
steps:
  - { name: idle, load: pause }
  - { name: away, let: { old: leader, new: random follower }, node: new, do: remove, until: done }
  - { until: { from: new, message: append_answer, granted: true } }
  - { for: 1200ms }
  - { name: stall, node: old, do: { disk: { hold: { after: sync, files: "*vault.db" } } } }
  - { for: 3s }
  - { end: stall, for: 500ms }
  - { name: cut, between: [old, rest], do: cut, for: 4s }
settle: 100ms
