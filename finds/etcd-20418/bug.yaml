# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A follower asks the leader for a read index, and then the leader hears nothing. The follower asks
# again with the same id, and keeps confirming the first request. The leader is paused until another
# one has committed. When all this arrives, the old confirmations count for a new read.

about: a paused leader gets old confirmations of a read
find: { violates: [linearizable], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.5.16", nodes: 3 }
load: { workload: register, clients: 9, keys: 1, rate: 60, sticky: true, timeout: 1s, mix: { read: 3, write: 1 } }
steps:
  - { name: alone, let: { old: leader }, from: clients, to: old, do: reject }
  - { for: 100ms }
  - { until: { from: old, message: heartbeat, for_read: true } }
  - { name: deaf, from: rest, to: old, where: { payload: ">0" }, do: hold }
  - { for: 750ms }
  - { node: old, do: pause, until: commit }
  - { end: alone, between: [old, leader], do: cut }
  - { for: 200ms }
  - { end: deaf, for: 300ms }
rounds: 6
checks: [linearizable]
