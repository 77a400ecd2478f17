# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# New servers lose power before the kernel has written the files with their ids. These are then
# empty, and the servers exit at each start.

about: a power failure of all nodes soon after their first start
find: { violates: [processes], failed: 5 of 5 }
cluster: { adapter: nomad, nodes: 3, disk: ext4 }
load: { workload: set, clients: 2, rate: 20 }
steps:
  - { until: commit }
  - { node: any, do: power_failure, for: 100ms }
settle: 100ms
