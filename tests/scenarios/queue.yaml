# yaml-language-server: $schema=schema.json
#
# Clients use a queue while the leader is cut off. The queue is the system's own, if it has one.

about: a queue through a change of leader
cluster: { adapter: embedded, nodes: 3 }
load: { workload: queue, clients: 3, keys: 2, rate: 30, timeout: 2s }
rules:
  - { name: cut the leader off, between: [leader, rest], do: drop, at: 1s, for: 10s }
require: election
