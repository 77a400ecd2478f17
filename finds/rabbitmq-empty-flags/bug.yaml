# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A new node loses power before the kernel has written its list of feature flags. The file is then
# empty, and the node exits at each start.

about: a power failure soon after the first start
cluster: { adapter: "rabbitmq:short-limits", nodes: 1, disk: ext4 }
load: { workload: queue, clients: 1, rate: 10, timeout: 2s }
warm_up: 100ms
steps:
  - { for: 2s }
  - { node: any, do: power_failure, for: 200ms }
checks: [queue]
settle: 100ms
