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
secrets:
  token: { env: RAFTQ_NO_SUCH_VARIABLE }
  password: { file: no-such-file.txt }
headers: { Authorization: "Bearer {{ secret.token }}" }
