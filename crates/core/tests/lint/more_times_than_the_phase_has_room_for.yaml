# expect: warning 7:57: only 2 of these 5 starts are in its phase
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }
phases:
  - { name: storm, for: 2s }
rules:
  - { do: drop, in: storm, for: 0.3s, every: 1s, times: 5 }
