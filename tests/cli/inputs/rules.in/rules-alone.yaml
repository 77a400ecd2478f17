rules:
  - { name: cut, between: [leader, rest], do: drop }
