# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# As bug.yaml, but the deposed leader restarts before the last partition, and reads its log again.

about: a controller that has truncated its log knows all voters after a restart
find: { violates: [majority_elects], failed: 5 of 5 }
cluster: { adapter: kafka, nodes: 5, disk: ext4 }
load:
  - { workload: set, clients: 5, keys: 1, rate: 20, sticky: true, timeout: 1s, mix: { add: 1 } }
  # These give up soon, and so fill the log of a leader that cannot commit.
  - { workload: set, clients: 30, keys: 1, rate: 600, per_key: 5000, sticky: true, timeout: 50ms, mix: { add: 1 } }
warm_up: 100ms
steps:
  - { name: idle, load: pause }
  - { name: n4 is out, node: n4, do: remove }
  - { until: done }
  - { name: n5 is out, node: n5, do: remove }
  - { until: done }
  - { end: idle, until: commit }
  - { let: { old: leader }, for: 1s }
  - { name: a leader collects entries, between: [old, rest], do: cut }
  - { name: no successor yet, do: cut, for: 3s }
  - { name: idle again, load: pause }
  - { until: leader_elected }
  - { let: { second: leader } }
  - { name: it truncates, end: a leader collects entries, until: { to: old, message: append_entries } }
  - { end: n4 is out, until: done, within: 90s }
  - { end: n5 is out, until: done, within: 90s }
  - { name: it restarts, node: old, do: restart }
  - { until: { from: old, message: append_answer }, within: 90s }
  - { let: { a: old, b: second, c: [n4, n5], other: rest }, for: 1s }
  - { name: one falls behind, between: [other, second], do: cut }
  - { for: 600ms }
  - { name: two against three, between: [[old, other], rest], do: cut }
  - { until: leader_elected, within: 12s }
  - { name: both sides take writes, end: idle again, for: 3s }
settle: 1s
