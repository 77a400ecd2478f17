# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A leader of hashicorp/raft has a separate goroutine for each follower, which waits up to ten
# seconds after failed attempts. If the node is deposed meanwhile, this goroutine wakes up and
# sends one more message in the old term, but with the new leader's commit index. A follower that
# does not know the new term yet accepts the message, and treats everything in its log up to that
# index as committed, including entries that no majority ever had. If it becomes the leader later,
# its log replaces the others, and writes that the new leader acknowledged are lost.
#
# Here n1 leads, and n2 receives its entries, but n2's answers are lost. n1 and n2 are cut off
# from the others, which elect a leader and acknowledge writes. n1 is connected first and follows
# the new leader; then its goroutine for n2 wakes up. At the end n2 is made the leader.
#
# The rates matter. From 4 s to 5 s about 100 entries are committed that n2 has, but n1 does not
# know this. The late message carries the first 64 of them, so it does not correct the later
# entries of n2. Without answers, n1 sends n2 no more than 128 entries, which have to last beyond
# 5 s. Each client has one open call, so many clients leave many entries that only n1 and n2 have.

about: a deposed leader's message makes a follower commit entries that no majority has
cluster: { adapter: "hashicorp:uneven-timeouts", nodes: 5 }
load:
  - { workload: register, clients: 4, keys: 4, rate: 20, timeout: 500ms }
  - { workload: set, clients: 24, keys: 1, rate: 60, per_key: 4000, timeout: 500ms }
rules:
  - { name: n1 is to lead, node: n1, do: transfer, at: 500ms }
  - { name: answers of n2 are lost, from: n2, to: n1, do: { drop: { what: data } }, at: 4s, for: 6500ms }
  - { name: n1 is cut off, between: [n1, [n3, n4, n5]], do: drop, at: 5s, for: 4500ms }
  - { name: n2 is cut off, between: [n2, [n3, n4, n5]], do: drop, at: 5s, for: 15s }
  - { name: n1 cannot reach n2, from: n1, to: n2, do: reject, at: 6500ms, for: 5500ms }
  - { name: n2 is to lead, node: n2, do: transfer, at: 23s }
checks: [linearizable, durable]
settle: 3s
recovers_within: 30s
