# expect: error 7:5: node `n1` has no address
# expect: error 8:9: node `n2` has no address
# expect: error 9:11: node `n3` has no address
# expect: error 10:9: node `n4` has no address
cluster:
  nodes:
    n1:
    n2: []
    n3: { at: }
    n4: { netns: four }
    n5: 10.77.0.5:2380
rules: []
