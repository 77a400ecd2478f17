# yaml-language-server: $schema=schema.json
#
# Bridge: the leader reaches only one follower, which reaches everyone. The four followers have a
# majority, and must go on without the leader. The limit leaves room for slow elections.

about: the leader reaches the others only through a bridge
cluster: { adapter: embedded, nodes: 5 }
load: { workload: register, clients: 6, keys: 3, rate: 60, timeout: 500ms }
nodes: { bridge: random 1 of followers }
rules:
  - { name: the bridge, between: [leader, bridge], do: accept, at: 1s, for: 14s }
  - { name: and no other link, between: [leader, rest], do: drop, at: 1s, for: 14s }
progress: { within: 12s }
settle: 1s
