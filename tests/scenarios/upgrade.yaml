# yaml-language-server: $schema=schema.json
#
# Upgrade: a member is replaced by a learner, which is promoted. Then all nodes are upgraded from
# etcd 3.4 to 3.5, one after the other. The first goes back in between.

about: a learner, a downgrade and a rolling upgrade
cluster: { adapter: etcd, upgrade_to: v3.5, nodes: 3 }
load: { workload: set, clients: 2, keys: 1, rate: 30 }
rules:
  - { name: try the new release, node: n1, do: upgrade, at: 100ms }
  - { name: go back, node: n1, do: downgrade, at: 1s }
  - { name: remove, node: n3, do: remove, at: 2s }
  - { name: learn, node: n3, do: add learner, at: 12s }
  - { name: promote, node: n3, do: promote, at: 13s }
  - { name: upgrade all, node: any, do: upgrade, at: 20s }
settle: 1s
recovers_within: 20s
