# expect: error 2:10: the cluster has no nodes
cluster: { nodes: {} }
rules: []
