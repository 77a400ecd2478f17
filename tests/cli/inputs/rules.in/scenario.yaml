cluster: { adapter: embedded }
load: { workload: register }
rules:
  - { name: cut, between: [Leader, rest], do: drop, at: 1s, for: 2 s }
