# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# Nodes that join get the unseal key several times. One leader after the other is cut off, while
# clients stay with it. One of them does not notice that it has lost the lead, and serves old values.

about: leaders that were unsealed twice are cut off
find: { violates: [linearizable], failed: 5 of 5 }
cluster: { adapter: "vault:repeated-unseal:current-reads", nodes: 3 }
load: { workload: register, clients: 6, keys: 1, rate: 30, sticky: true, timeout: 500ms }
steps:
  - { name: cut, between: [leader, rest], do: cut }
  - { until: commit }
  - { for: 1s }
rounds: 4
checks: [linearizable]
