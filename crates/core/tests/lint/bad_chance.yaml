# expect: error 9:22: a chance cannot be over 100%
# expect: error 11:22: this chance has no percent sign
# expect: error 13:22: with this chance the rule can never match
# expect: error 15:22: a chance cannot be negative
# expect: error 17:22: this is not a percentage
cluster:
  nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380, n3: 10.77.0.3:2380 }
rules:
  - where: { chance: 101% }
    do: drop
  - where: { chance: 0.33 }
    do: drop
  - where: { chance: 0% }
    do: drop
  - where: { chance: -1% }
    do: drop
  - where: { chance: half }
    do: drop
