# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same, but the files of the first start have reached the disk.

about: a power failure after the files of the first start were written
find: { violates: [processes], failed: 5 of 5 }
cluster: { adapter: rabbitmq, nodes: 1, disk: ext4, sync_after_start: true }
steps:
  - { node: any, do: power_failure, for: 200ms }
settle: 100ms
