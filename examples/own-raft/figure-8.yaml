about: figure 8 of the Raft paper; violated with --node-arg=--bug=commit-old-term
cluster: { adapter: "adapter.yaml:described", nodes: 3 }
load: { workload: set, clients: 12, rate: 200, sticky: half, timeout: 100ms }
steps:
  - { name: a leader collects entries, between: [leader, rest], do: cut, until: leader_elected }
  - { name: the next one reaches no node, between: [leader, rest], do: cut }
  - { name: the first one is back, until: leader_elected }
  - { name: a part is copied, until: { message: append_answer, granted: true } }
  - { name: and counted, until: { message: append_entries } }
  - { name: and overwritten, end: all, between: [leader, rest], do: cut, until: commit }
