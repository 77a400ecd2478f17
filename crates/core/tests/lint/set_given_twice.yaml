# set: victim=n1
# set: victim=n2
# expect: error -: `--set victim=n2`: this group was set twice
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [victim, rest]
    do: drop
