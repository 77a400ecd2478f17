cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { name: a, do: hold }
  - { name: b, do: hold, for: 1s }
  - { name: c, do: { hold: { until: 1s } }, at: 2s, for: 1s }
  - { name: d, do: { hold: { until: leader_elected } }, for: 1s }
  - { name: e, do: { hold: { until: leader_electd } }, for: 1s }
  - { name: f, do: { hold: { until: { end_of: g } } }, for: 1s }
  - { name: h, do: { hold: { until: { end_of: h } } }, for: 1s }
  - { name: i, do: { hold: { release: sorted } }, for: 1s }
# expect: warning 3:20: this `hold` is released only when raftq exits
# expect: error 5:37: this time is before the rule starts, so it never holds a packet
# expect: error 6:37: an event needs a protocol, and the cluster has none
# expect: error 7:37: `leader_electd` is not a time or an event
# expect: error 8:47: there is no rule `g`
# expect: error 9:47: the end of its own rule always releases it
# expect: error 10:39: `sorted` is not valid here
