# yaml-language-server: $schema=../../tests/scenarios/schema.json
#
# A compaction at the revision of a removal discards that removal, although the revision itself may
# still be watched. No fault is needed: clients remove keys, compact, and watch from there.

about: watches start at the revision of a compaction
find: { violates: [watch], says: left out, failed: 4 of 5 }
cluster: { adapter: "etcd:v3.5", nodes: 3 }
load: { workload: watch, clients: 2, rate: 100, watchers: 9, watch_for: 300ms, mix: { write: 20, remove: 20, compact: 1 } }
rules: []
checks: [watch]
lasts: 10s
settle: 500ms
