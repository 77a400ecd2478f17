about: a small key-value server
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
  two-ways:
    operations:
      read:
        get: "/{{ key }}"
        post: /read
  no-way:
    operations: { read: { post: null } }
