# expect: error 11:31: `node` is for faults of processes, and this acts on packets
# expect: warning 11:31: dropping one direction stops both over TCP, because
# expect: error 12:21: this rule has no links: both sides are the same node
# expect: error 13:53: `restart` is done at once and has no length
# expect: error 14:35: `every` needs `for`
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - { name: good, from: n1, to: n2, where: { proto: tcp }, node: n3, do: kill, at: 1s, for: 2s }
  - { name: sender, from: n1, do: crash, for: 2s, every: 3s }
  - { from: n1, node: n1, do: drop }
  - { from: n1, to: n1, do: kill }
  - { from: n1, node: n2, do: restart, at: 1s, for: 2s }
  - { from: n1, do: pause, every: 2s }
