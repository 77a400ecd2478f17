# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The leader's disk stalls while its autopilot gives a new node its vote, and the leader is cut off.
# It holds a lock while it waits for the autopilot to stop, and the autopilot then needs that lock.
# The node responds to no request until it is restarted.

about: a leader steps down while its autopilot waits for the disk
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
  - { name: cut, between: [old, rest], do: cut, for: 4s }
settle: 100ms
