cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { where: { flags: [syn, "!syn"] }, do: drop }
  - { where: { flags: sny }, do: drop }
  - { where: { flags: syn, proto: udp }, do: drop }
  - { where: { offset: ">100", proto: udp }, do: drop }
  - { where: { size: ">70000" }, do: drop }
  - { where: { size: 20..10 }, do: drop }
  - { where: { dscp: 64 }, do: drop }
  - { where: { ecn: congested }, do: drop }
  - { where: { contains: "" }, do: drop }
  - { where: { contains: 0xabc }, do: drop }
  - { where: { contains: { at: 3 } }, do: drop }
  - { where: { dialled_by: leader }, do: drop }
# expect: error 3:23: a flag and its negation contradict each other
# expect: error 4:23: unknown TCP flag `sny`
# expect: error 5:23: UDP has no flags: the rule can never match
# expect: error 6:24: UDP has no offset: the rule can never match
# expect: error 7:22: no packet has more than 65575 bytes: the rule can never match
# expect: error 8:22: this is not a range of numbers
# expect: error 9:22: this number is out of range
# expect: error 10:21: `congested` is not valid here
# expect: error 11:26: every payload contains an empty text
# expect: error 12:26: these are not bytes
# expect: error 13:26: `contains` needs `bytes`
# expect: error 14:28: `leader` is not valid here
