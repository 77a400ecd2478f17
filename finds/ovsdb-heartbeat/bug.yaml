# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A follower behind a slow link is restarted, and misses a few entries. It refuses the appends
# behind them. Its responses are held back, so that they are more than its log has entries.

about: a distant follower of a new cluster is restarted
find: { violates: [processes], says: SIGSEGV, failed: 3 of 5 }
cluster: { adapter: ovsdb, nodes: 3 }
load: { workload: register, clients: 8, keys: 1, rate: 200, mix: { write: 1 }, timeout: 100ms }
warm_up: 100ms
steps:
  - { name: slow, let: { behind: random follower }, to: behind, do: { delay: 300ms } }
  - { node: behind, do: kill, for: 100ms }
  - { from: behind, where: { message: append_answer }, do: hold, for: 2s }
  - { for: 2s }
settle: 100ms
