cluster: { nodes: { n1: "10.0.0.1:1", n2: "10.0.0.2:1", n3: "10.0.0.3:1" } }
rules:
  - { do: { rate: 100mbps } }
  - { do: { rate: 0bit } }
  - { do: { rate: { burst: 16KiB } } }
  - { do: { rate: { bits: 1mbit, cell_overhead: 5 } } }
  - { do: { rate: { bits: 1mbit, limit: 0s } } }
  - { do: { rate: { bits: 1mbit, burst: 16 KiBB } } }
  - { do: { rate: { bits: 1mbit, overhead: much } } }
# expect: error 3:19: this is not a rate
# expect: error 4:19: this is zero
# expect: error 5:19: `rate` needs `bits`
# expect: error 6:34: `cell_overhead` needs `cell`
# expect: error 7:41: without waiting, nearly everything is dropped
# expect: error 8:41: this is not a number of bytes
# expect: error 9:44: this is not a number of bytes
