# set: victim=n2,n3
# A group need not be declared in the file: this file is right.
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - between: [victim, rest]
    do: drop
