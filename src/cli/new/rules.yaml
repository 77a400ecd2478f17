# Rules for the network of a running cluster.
#
#   raftq lint THIS_FILE            errors, or the rules as a table of links
#   sudo raftq --rules THIS_FILE    attach; ends with the last rule, or with Ctrl-C

# Each node by its container, pod or unit, or by the address at which it listens for the others.
cluster:
  protocol: etcd                 # or hashicorp, nats, kraft, embedded; leave it out for other systems
  nodes:
    n1: 10.77.0.1:2380
    n2: 10.77.0.2:2380
    n3: 10.77.0.3:2380

# Faults wait for all members, spare the majority of a degraded cluster, and end if commits stop.
require_steady_state: true

rules:
  # The others should elect a new leader, and writes should go on there.
  - name: cut the leader off
    between: [leader, rest]      # both directions; `from` and `to` name one
    do: drop
    at: 5s                       # after raftq has attached
    for: 10s

  # Every message comes late, and not always by the same time.
  - name: slow network
    between: [any, any]
    do: { delay: { by: 20ms, jitter: 5ms } }
    at: 25s
    for: 10s

  # Needs --allow-process-faults, since raftq has not started the nodes.
  # - { name: pause a follower, node: random 1 of followers, do: pause, at: 40s, for: 5s }
