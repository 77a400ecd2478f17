# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A new cluster acknowledges writes, and then loses power. `disk: own` loses the names whose directory
# was not synced, as POSIX allows.

about: a power failure of all nodes soon after their first start
find: { violates: [durable, data], failed: 5 of 5 }
cluster: { adapter: consul, nodes: 3, disk: own }
load: { workload: set, clients: 2, rate: 20 }
steps:
  - { until: commit }
  - { node: any, do: power_failure, for: 100ms }
settle: 100ms
