# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# The leader compares the expected revision only before a change enters the log. Two concurrent
# changes for one revision may both be acknowledged. Slow links make that likely.

about: clients compare and set one key
find: { violates: [linearizable], failed: 5 of 5 }
cluster: { adapter: "nats:v2.9", nodes: 3 }
load: { workload: register, clients: 8, keys: 1, rate: 300, mix: { read: 1, cas: 2 } }
rules:
  - { name: slow links, do: { delay: 5ms }, for: 3s }
checks: [linearizable]
settle: 500ms
