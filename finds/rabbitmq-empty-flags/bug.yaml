# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A new node loses power before the kernel has written its list of feature flags. The file is then
# empty, and the node exits at each start.

about: a power failure soon after the first start
find: { violates: [processes], failed: 5 of 5 }
cluster: { adapter: rabbitmq, nodes: 1, disk: ext4 }
steps:
  - { node: any, do: power_failure, for: 200ms }
settle: 100ms
