# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# All packets between the members are lost for 35 s. No member closes its silent streams, so after
# the partition they wait for TCP's next retransmission.

about: a partition that is long enough for TCP to back off
find: { violates: [recovers], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.7", nodes: 3 }
load: { workload: register, clients: 3, rate: 10 }
rules:
  - { name: no member reaches another, from: any, to: any, do: drop, at: 1s, for: 35s }
checks: [recovers]
settle: 100ms
recovers_within: 10s
