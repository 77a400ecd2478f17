# wire.jsonl.gz is a record of this scenario: Kafka 4.4.0 on a busy host, with a snapshot every 2 KB.
about: a leader with entries of its own is replaced; a restart; a voter leaves and joins by a snapshot
cluster: { adapter: "kafka:small-log", nodes: 3 }
load: { workload: register, clients: 3, keys: 2, rate: 30, timeout: 1s }
steps:
  - { between: [leader, rest], do: cut, until: leader_elected }
  - heal
  - { node: random follower, do: kill, for: 100ms }
  - heal
  - { node: random follower, do: replace, until: done }
  - heal
settle: 1s
