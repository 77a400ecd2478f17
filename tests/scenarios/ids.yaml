# yaml-language-server: $schema=schema.json
#
# Clients get ids while the leader is killed and started again.

about: ids through a change of leader
cluster: { adapter: seaweedfs, nodes: 3 }
load: { workload: ids, clients: 3, rate: 30, timeout: 1s }
rules:
  - { name: kill the leader, node: leader, do: kill, at: 1s, for: 6s }
require: election
