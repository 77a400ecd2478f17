# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The same without holding back responses, and with a fast link: only a few appends are refused.

about: a nearby follower of a new cluster is restarted
find: { violates: [processes], failed: 3 of 5 }
cluster: { adapter: ovsdb, nodes: 3 }
load: { workload: register, clients: 8, keys: 1, rate: 200, mix: { write: 1 }, timeout: 100ms }
warm_up: 100ms
steps:
  - { name: fast, let: { behind: random follower }, to: behind, do: { delay: 1ms } }
  - { node: behind, do: kill, for: 100ms }
  - { for: 4s }
settle: 100ms
