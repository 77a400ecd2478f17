# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same, but the files of the first start have reached the disk.

about: a power failure after the files of the first start were written
cluster: { adapter: "rabbitmq:short-limits", nodes: 1, disk: ext4, sync_after_start: true }
load: { workload: queue, clients: 1, rate: 10, timeout: 2s }
warm_up: 100ms
steps:
  - { for: 2s }
  - { node: any, do: power_failure, for: 200ms }
checks: [queue]
settle: 100ms
