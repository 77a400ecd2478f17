# expect: error 5:53: `timeout_now` has no term in this protocol: the rule can never match
# expect: error 7:54: terms begin with 1: the rule can never match
cluster: { protocol: hashicorp, nodes: { n1: 10.77.0.1:8300, n2: 10.77.0.2:8300 } }
rules:
  - { name: a, where: { message: timeout_now, term: ">3" }, do: stall }
  - { name: b, where: { message: [timeout_now, heartbeat], term: ">3" }, do: stall }
  - { name: c, where: { message: vote_request, term: 0 }, do: stall }
  - { name: d, where: { message: vote_answer, term: 0 }, do: stall }
