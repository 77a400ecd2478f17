# expect: error 17:9: `10.77.0.1` has no port
# expect: error 18:9: `10.77.0.2:0` has port 0
# expect: error 19:9: `node3` is a host name
# expect: error 20:9: in `10.77.0.4:99999`, `99999` is not a port
# expect: error 21:9: `0.0.0.0:2380` means every address
# expect: error 22:9: `[::]:2380` means every address
# expect: error 23:9: `fd00::1:2380` has no port, or no brackets
# expect: error 24:10: expected an address, found a list
# expect: error 25:9: `224.0.0.1:2380` is not the address of one node
# expect: error 26:10: `http://10.77.0.5:2380/v2` is a URL with a path
# expect: error 27:10: `10.77.0:2380` is not an address and port
# expect: error 28:10: `[fe80::1%2]:2380` includes an interface
# expect: error 29:10: `n13` is a name without address and port
# expect: error 30:10: in `10.77.0.14:`, `` is not a port
cluster:
  nodes:
    n1: 10.77.0.1
    n2: 10.77.0.2:0
    n3: node3:2380
    n4: 10.77.0.4:99999
    n5: 0.0.0.0:2380
    n6: "[::]:2380"
    n7: fd00::1:2380
    n8: [[fd00::1]]
    n9: 224.0.0.1:2380
    n10: http://10.77.0.5:2380/v2
    n11: 10.77.0:2380
    n12: "[fe80::1%2]:2380"
    n13: n13
    n14: "10.77.0.14:"
    n15: "[fd00::15]:2380"
rules: []
