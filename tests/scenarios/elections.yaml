# yaml-language-server: $schema=schema.json
#
# Two elections in a row: the leader is cut off, and so is the next one when it sends its first
# entry. It suits every adapter with a protocol, also those with election timeouts of seconds.

about: a leader cut off, and its successor at its first entry
cluster: { adapter: embedded, nodes: 3 }
load:
  { workload: register, clients: 3, keys: 3, rate: 60, timeout: 1s, mix: { read: 1, write: 1 } }
rules:
  - { name: cut the leader off, between: [leader, rest], do: drop, at: 500ms, for: 6s }
  - { name: cut the next one off, on: first_entry, between: [leader, rest], do: drop, for: 2s }
lasts: 10s
checks: [linearizable, recovers, invariants]
