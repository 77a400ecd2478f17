# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# PySyncObj up to 0.3.15 forgets its term and its vote when it restarts. After all nodes have
# restarted, terms begin at 0 again. A node that returns late still has a log with the higher
# terms from before, so it wins the next election, and its old log replaces the entries that were
# committed since.
#
# Here pauses of the leader increase the term. Then all nodes are killed at once, and n3 restarts
# five seconds after the others. They have acknowledged writes meanwhile, which are lost.

about: terms rise, all nodes are killed at once, one comes back late, and the leader is cut off
find: { violates: [durable, linearizable, set, replicas], failed: 5 of 5 }
cluster: { adapter: "pysyncobj:v0.3.14", nodes: 3 }
load:
  workload: set
  clients: 6
  keys: 3
  per_key: 2000
  timeout: 1s
  rate: 60
  mix: { add: 20, read: 1 }
rules:
  - { name: terms rise, node: leader, do: pause, at: 500ms, for: 1500ms, every: 3s, times: 5 }
  - { name: kill two, node: [n1, n2], do: kill, at: 16s, for: 100ms }
  - { name: kill the third, node: n3, do: kill, at: 16s, for: 5s }
  - { name: cut the leader off, between: [leader, rest], do: { drop: { heal: reset } }, at: 19s, for: 9s }
checks: [linearizable, durable]
settle: 4s
recovers_within: 20s
