# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# etcd 3.5.0 to 3.5.2 may record that a log entry was applied before the entry's data are in the
# same disk transaction. A node that is killed in between skips this entry after its restart and
# never applies it: it has lost an acknowledged write, which is missing in its answers.
#
# Here 24 clients add elements to sets while a follower is killed every second. Each write
# first compares many keys (those of Kubernetes compare one), which makes the time in between
# longer.

about: followers are killed under load; each must keep all that was acknowledged
find: { violates: [durable, linearizable, set, replicas], failed: 5 of 5 }
cluster: { adapter: "etcd:v3.5:compares", nodes: 3 }
load:
  workload: set
  clients: 24
  keys: 6
  per_key: 1500
  timeout: 1s
  sticky: true
  mix: { add: 60, read: 1 }
rules:
  - { name: kill a follower, node: random 1 followers, do: kill, at: 500ms, for: 100ms, every: 1s, times: 26 }
checks: [linearizable, durable, replicas]
settle: 2s
recovers_within: 20s
