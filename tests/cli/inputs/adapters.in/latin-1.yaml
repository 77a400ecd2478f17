about: un café de key-value server
node: { program: kvd, ports: { peer: 8300, client: 8500 } }
base: "http://{{ node.address }}:{{ node.ports.client }}"
status: { get: /status, leads: body.leads }
operations:
  read:
    promise: linearizable
    post: /op
    body: '{"get": {{ key | tojson }}}'
    answers: [{ when: status == 200, value: body.value }]
variants:
  # `get` takes the place of `post`, whether that is removed or not.
  stale: { operations: { read: { promise: stale, get: "/{{ key }}" } } }
  stale-null: { operations: { read: { promise: stale, get: "/{{ key }}", post: null } } }
