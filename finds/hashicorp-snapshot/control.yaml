# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same on ext4, which saves the name of a file when that file is synced.

about: a power failure of a node that has taken a snapshot
find: { violates: [processes, rejoins], failed: 10 of 10 }
cluster: { adapter: "hashicorp:v1.5:small-log", nodes: 3, disk: ext4 }
load: { workload: set, clients: 6, rate: 200, sticky: half, timeout: 500ms }
steps:
  - { for: 2s }
  - { let: { victim: random follower }, node: victim, do: compact }
  - { for: 1s }
  - { node: victim, do: power_failure, for: 100ms }
settle: 500ms
