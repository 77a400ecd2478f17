# raft.go, with neither a status nor a protocol.
node:
  program: sh
  args: [-c, "exec {{ folder }}/server $WIRE {{ node.data }} {{ node.peer }} {{ peers | map(attribute='peer') | join(' ') }}"]
  env: { WIRE: rpc }
  ports: { peer: 7000 }
operations:
  write:
    promise: linearizable
    put: "/kv/{{ key }}"
    body: { value: "{{ value }}" }
    answers: [{ when: ok, is: done }, { when: 'status == 400 and headers["X-Role"] == "follower"', is: not done }]
  read:
    promise: linearizable
    get: "/kv/{{ key }}"
    answers: [{ when: ok, value: body.value }, { when: status == 404, value: none }]
variants:
  localhost: { node: { ports: { peer: [9001, 9002, 9003] } } }
  udp: { node: { env: { WIRE: udp } } }
  elections: { node: { env: { WIRE: json } }, operations: null }
  bug: { node: { env: { BUG: append } } }
  status: { status: { get: /kv/none, leads: '"not the leader" not in text', timeout: 2s } }
  wrong-port: { node: { ports: { client: 8000 }, start_within: 5s } }
  wrong-answer: { node: { start_within: 8s }, operations: { write: { answers: [{ when: status == 204, is: done }] } } }
  panic: { node: { args: [-c, "exec {{ folder }}/server rpc /missing {{ node.peer }}"] } }
