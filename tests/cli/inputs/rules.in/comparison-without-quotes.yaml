cluster:
  protocol: etcd
  nodes:
    n1: 127.0.0.1:2380
    n2: 127.0.0.1:2480
    n3: 127.0.0.1:2580
rules:
  - name: slow
    from: n1
    where: { payload: >100 }
    do: { delay: 20ms }
    at: 5s
    for: 10s
