# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# bug.yaml with release 1.5, which has only two requests in flight. The answers to two small ones
# are late, so that the next two are full: 64 committed entries, and then some that are not.

about: a deposed leader's late message, with two requests in flight
find: { violates: [durable, linearizable, set, replicas], failed: 3 of 5 }
cluster: { adapter: "hashicorp:v1.5:consul-timeouts", nodes: 5 }
load:
  - { workload: register, clients: 4, keys: 4, rate: 20, timeout: 500ms }
  - { workload: set, clients: 24, keys: 1, rate: 60, per_key: 4000, timeout: 500ms, mix: { add: 1 } }
rules:
  - { name: n1 is to lead, node: n1, do: transfer, at: 500ms }
  - { name: two answers are late, from: n2, to: n1, do: { drop: { what: data } }, at: 4s, for: 1200ms }
  - { name: the next are lost, from: n2, to: n1, where: { message: append_answer }, do: stall, at: 5200ms, for: 4s }
  - { name: n1 is cut off, between: [n1, [n3, n4, n5]], do: reject, at: 17s, for: 6s }
  - { name: entries are lost, from: n1, to: [n3, n4, n5], where: { message: append_entries, entries: ">0" }, do: reset, at: 5s, for: 27s }
  - { name: n2 is down, node: n2, do: kill, at: 5800ms, for: 20500ms }
  - { name: n2 is cut off, between: [n2, [n3, n4, n5]], do: reject, at: 5s, for: 27s }
  - { name: no heartbeats, from: n1, to: [n3, n4, n5], where: { message: heartbeat }, do: reset, at: 17s, for: 14s, optional: true }
  - { name: the others restart, node: [n3, n4, n5], do: restart, at: 17s }
checks: [linearizable, durable, replicas]
recovers_within: 40s
