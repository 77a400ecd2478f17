# yaml-language-server: $schema=schema.json
#
# Pressure: nodes are short of processor time, files and memory. One that runs out may exit, and is
# started again.

about: too little processor time, files and memory
cluster: { adapter: embedded, nodes: 3 }
load: { workload: register, clients: 6, keys: 3, rate: 150, timeout: 500ms }
rules:
  - { name: throttled, node: leader, do: { cpu: 2% }, at: 500ms, for: 2s }
  - { name: stolen time, node: any, do: { cpu: { pause: 30ms, every: 100ms } }, at: 3s, for: 2s }
  - { name: out of files, node: leader, do: { files: 8 }, at: 5s, for: 1s }
  - { name: out of memory, node: leader, do: { memory: 100kB }, at: 7s, for: 2s }
settle: 2s
