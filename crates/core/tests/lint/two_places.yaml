# expect: error 5:7: node `n1` is in two places
cluster:
  nodes:
    n1: { at: 10.77.0.1:2380, netns: one,
      pid: 5 }
rules: []
