cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { do: { mark: red } }
  - { do: { mark: { set: 0x11, mask: 0x10 } } }
  - { do: { mark: 0x100000000 } }
  - { do: mark }
# expect: error 3:19: this is not a mark
# expect: error 4:38: the mark has bits outside its mask
# expect: error 5:19: this is not a mark
# expect: error 6:11: `mark` needs a value
