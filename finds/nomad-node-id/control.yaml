# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same, but the files of the first start have reached the disk.

about: a power failure after the files of the first start were written
find: { violates: [processes], failed: 5 of 5 }
cluster: { adapter: nomad, nodes: 3, disk: ext4, sync_after_start: true }
load: { workload: set, clients: 2, rate: 20 }
steps:
  - { until: commit }
  - { node: any, do: power_failure, for: 100ms }
settle: 100ms
