# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same on ext4, which saves the name of a file when that file is synced.

about: a power failure of all nodes soon after their first start
find: { violates: [durable, data], failed: 5 of 5 }
cluster: { adapter: consul, nodes: 3, disk: ext4 }
load: { workload: set, clients: 2, rate: 20 }
steps:
  - { until: commit }
  - { node: any, do: power_failure, for: 100ms }
settle: 100ms
