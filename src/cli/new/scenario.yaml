# An experiment: a cluster, clients, and faults. raftq checks what the clients were answered.
#
#   sudo raftq run THIS_FILE

about: a leader cut off, another one killed

# `embedded` comes with raftq; etcd, nats, or the file of your own adapter are others.
cluster: { adapter: embedded, nodes: 3 }

# Clients read, write and compare-and-set four keys. `set` instead of `register` adds elements to a
# set, which is cheaper to check and finds lost writes.
load: { workload: register, clients: 6, keys: 4, rate: 300, timeout: 500ms }

# In a running cluster, faults wait for all members, spare the majority of a degraded cluster,
# and end if commits stop.
require_steady_state: true

rules:
  - { name: cut the leader off, between: [leader, rest], do: drop, at: 2s, for: 4s }
  - { name: kill the leader, node: leader, do: kill, at: 9s, for: 2s }   # started again after 2 s

# How long the cluster is left alone at the end, before everything is read back.
settle: 2s
