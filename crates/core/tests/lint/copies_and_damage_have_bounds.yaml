cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { do: { duplicate: { count: 17 } } }
  - { do: { corrupt: { bytes: 4..4 } } }
  - { do: { corrupt: { bytes: first } } }
  - { do: { corrupt: { checksum: rigth } } }
# expect: error 3:33: this number is out of range
# expect: error 4:31: this range is empty
# expect: error 5:31: this is not a range of bytes
# expect: error 6:34: `rigth` is not valid here
