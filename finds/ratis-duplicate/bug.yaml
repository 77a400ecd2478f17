# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# While appends wait for a follower's disk, the leader reconnects and sends them again with more
# entries. The follower acknowledges those without storing them. Then the leader fails.

about: a follower of Ratis acknowledges entries that it has not stored
find: { violates: [durable], failed: 4 of 5 }
cluster: { adapter: ratis, nodes: 3, disk: ext4 }
load: { workload: set, clients: 40, keys: 1, rate: 10, per_key: 2000, timeout: 10s }
warm_up: 6s
steps:
  - { let: { old: leader, slow: random follower, other: rest } }
  - { name: one is away, between: [other, rest], do: cut }
  - { name: a disk hangs, node: slow, do: { disk: hang } }
  - { name: appends queue up, for: 200ms }
  - name: the connection breaks
    from: old
    to: slow
    where: { message: append_entries, entries: ">0", first: 1 }
    do: reset
    for: 500ms
  - { name: they are sent again, for: 1500ms }
  - { name: no repair, from: old, to: slow, do: { drop: { what: data } } }
  - { name: the leader commits, end: a disk hangs, for: 1s }
  - { name: and fails, node: old, do: kill }
  - { end: one is away, until: leader_elected }
  - { until: commit }
