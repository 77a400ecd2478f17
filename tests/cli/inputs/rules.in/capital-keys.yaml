cluster:
  protocol: etcd
  nodes:
    n1: 127.0.0.1:2380
    n2: 127.0.0.1:2480
    n3: 127.0.0.1:2580
Rules:
  - name: slow
    from: n1
    Optional: Yes
    Where: { Flags: SYN }
    Do: { delay: 20ms }
    at: 5s
    for: 10s
