# expect: error 7:9: 10.77.0.1:2380 is an address of `n1` already
# expect: error 8:9: [::ffff:10.77.0.1]:2380 is an address of `n1` already
# expect: error 9:26: 10.77.0.4:2380 is an address of `n4` already
cluster:
  nodes:
    n1: 10.77.0.1:2380
    n2: 10.77.0.1:2380
    n3: "[::ffff:10.77.0.1]:2380"
    n4: [10.77.0.4:2380, 10.77.0.4:2380]
rules: []
