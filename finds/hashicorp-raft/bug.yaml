# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# n2 gets entries from the leader n1 that are never committed, and is killed. n1's goroutine for n2
# waits longer and longer, and n1 is deposed during the longest wait. n2 starts again, still in the
# old term. The goroutine wakes up and sends it the new leader's commit index, so n2 applies its
# wrong entries. All nodes have the timeouts of Consul.

about: a deposed leader's late message, with the same timeouts on all nodes
find: { violates: [durable, linearizable, set, replicas], failed: 5 of 5 }
cluster: { adapter: "hashicorp:consul-timeouts", nodes: 5 }
load:
  - { workload: register, clients: 4, keys: 4, rate: 20, timeout: 500ms }
  - { workload: set, clients: 24, keys: 1, rate: 60, per_key: 4000, timeout: 500ms, mix: { add: 1 } }
rules:
  - { name: n1 is to lead, node: n1, do: transfer, at: 500ms }
  - { name: answers of n2 are lost, from: n2, to: n1, do: { drop: { what: data } }, at: 4s, for: 2s }
  - { name: n1 is cut off, between: [n1, [n3, n4, n5]], do: reject, at: 15500ms, for: 6s }
  - { name: entries are lost, from: n1, to: [n3, n4, n5], where: { message: append_entries, entries: ">0" }, do: reset, at: 5s, for: 25s }
  - { name: n2 is down, node: n2, do: kill, at: 5800ms, for: 19s }
  - { name: n2 is cut off, between: [n2, [n3, n4, n5]], do: reject, at: 5s, for: 25s }
  - { name: no heartbeats, from: n1, to: [n3, n4, n5], where: { message: heartbeat }, do: reset, at: 15500ms, for: 14s, optional: true }
  - { name: the others restart, node: [n3, n4, n5], do: restart, at: 15500ms }
checks: [linearizable, durable, replicas]
recovers_within: 40s
