# elections.py, whose types are found by reflection.
node:
  program: python3
  args: ["{{ folder }}/elections.py", "{{ node.index }}", "{{ node.data }}/term", "{{ node.peer }}",
         "{{ peers[0].peer }}", "{{ peers[1].peer }}"]
  ports: { peer: 5000 }
  sizes: [3]
  start_within: 60s
operations:
  write:
    promise: nothing
    grpc: Put
    body: { key: "{{ key }}", value: "{{ value }}" }
    answers: [{ is: done }, { when: '"not the leader" in error', is: not done }]
  read:
    promise: nothing
    grpc: kv.Node/Get
    body: { key: "{{ key }}" }
    answers: [{ value: body.value }, { when: code == "NOT_FOUND", value: none }]
variants:
  elections: { operations: null, proto: kv.proto }
