# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# All syncs fail for a while, so that the members of the queues restart and write their files again.
# Then the power fails.

about: syncs fail on all nodes, and then the power
cluster: { adapter: rabbitmq, disk: ext4, nodes: 3, sync_after_start: true }
load: { workload: queue, clients: 2, keys: 2, rate: 4, timeout: 2s }
warm_up: 100ms
steps:
  - { name: syncs, node: any, do: { disk: { error: sync } } }
  - { for: 2200ms }
  - { name: power, node: any, do: power_failure }
  - { for: 450ms }
  - { end: [syncs, power], until: commit, within: 45s, optional: true }
settle: 100ms
