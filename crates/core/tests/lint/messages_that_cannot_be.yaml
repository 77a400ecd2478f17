# expect: error 10:57: these messages never have entries
# expect: error 11:72: these messages neither grant nor refuse a vote
# expect: error 12:55: Raft messages are sent over TCP: over UDP this never matches
# expect: error 13:34: `voterequest` is not valid here
# expect: error 14:34: this list is empty
# expect: error 15:36: `boss` is not valid here
# expect: error 15:51: `maybe` is not true or false
cluster: { protocol: etcd, nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 } }
rules:
  - { name: a, where: { message: vote_request, entries: ">0" }, do: stall }
  - { name: b, where: { message: [heartbeat, append_entries], granted: true }, do: stall }
  - { name: c, where: { message: vote_request, proto: udp }, do: { delay: 1ms } }
  - { name: d, where: { message: voterequest }, do: stall }
  - { name: e, where: { message: [] }, do: stall }
  - { name: f, where: { from_role: boss, granted: maybe }, do: stall }
