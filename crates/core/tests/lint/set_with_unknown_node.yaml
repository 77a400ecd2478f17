# set: victim=n9
# expect: error -: `--set victim=n9`: there is no node or group `n9`
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
groups: { victim: }
rules:
  - between: [victim, rest]
    do: drop
