operations:
  write:
    promise: linearizable
    grpc: Put
    body: { key: "{{ key }}", value: "{{ value }}" }
    answers: [{ when: body.success, is: done }, { when: '"not the leader" in error', is: not done }]
  read:
    promise: linearizable
    grpc: Get
    body: { key: "{{ key }}" }
    answers: [{ when: body.success, value: body.value or none }]

# Unless the server has reflection, name its file. That also names the fields between the nodes.
# proto: raft.proto
