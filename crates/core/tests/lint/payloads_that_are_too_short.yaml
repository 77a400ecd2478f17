cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { where: { payload: 2, contains: "hello" }, do: drop }
  - { where: { payload: 0 }, do: { corrupt: 1% } }
  - { where: { payload: "<4" }, do: { corrupt: { bytes: 10..20 } } }
  - { where: { proto: udp }, do: { drop: { heal: reset } } }
# expect: error 3:38: this matches only payloads of at least 5 bytes, so it can never match
# expect: error 4:34: this matches only payloads of at least 1 bytes, so it can never match
# expect: error 5:37: this matches only payloads of at least 11 bytes, so it can never match
# expect: error 6:34: UDP has no connections that could be reset at the end
