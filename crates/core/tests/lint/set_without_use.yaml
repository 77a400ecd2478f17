# set: victm=n1
# expect: warning -: `--set victm=n1`: no rule uses this group
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
groups: { victim: n2 }
rules:
  - between: [victim, rest]
    do: drop
