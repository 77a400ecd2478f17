# expect: warning 7:11: it never matches: `all` takes every packet before
# expect: warning 12:13: it never matches: `all` takes every packet before
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - { name: all, between: [n1, any], at: 5s, for: 10s, do: drop }
  - name: inside
    between: [n1, n2]
    at: 6s
    for: 5s
    do: accept
  - { name: narrower, from: n1, where: { port: 80 }, at: 5s, for: 10s, do: { delay: 5ms } }
  - { name: longer, from: n1, at: 5s, for: 11s, do: { delay: 5ms } }
  - { name: elsewhere, from: n2, at: 5s, for: 10s, do: { delay: 5ms } }
