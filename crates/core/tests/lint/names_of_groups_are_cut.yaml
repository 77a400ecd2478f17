# expect: error 8:52: only the first 38 bytes of a group's name can be compared
cluster:
  protocol: nats
  group: S-R3F-of-some-other-size-that-is-longer-than-what-is-kept
  nodes: { n1: 10.77.0.1:6222, n2: 10.77.0.2:6222 }
rules:
  - { name: a, where: { message: heartbeat, group: "S-R3F-of-some-other-size*" }, do: stall }
  - { name: b, where: { message: heartbeat, group: "S-R3F-of-some-other-size-that-is-longer*" }, do: stall }
