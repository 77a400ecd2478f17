about: a small key-value server on hashicorp/raft

node:
  program: ./hraftkv
  args:
    - -id={{ node.name }}
    - -dir={{ node.data }}/raft
    - -raft={{ node.address }}:{{ node.ports.peer }}
    - -http={{ node.address }}:{{ node.ports.client }}
    - -peers={% for n in nodes %}{{ n.name }}={{ n.address }}:{{ n.ports.peer }}{{ "" if loop.last else "," }}{% endfor %}
  ports: { peer: 8300, client: 8500 }
  start_within: 20s

base: "http://{{ node.address }}:{{ node.ports.client }}"

status:
  get: /status
  leads: body.state == "Leader"
  leader: body.leader
  member: none
  term: body.stats.term

operations:
  read:
    promise: linearizable
    post: /op
    body: '{"Op":"get","Key":{{ key | tojson }}}'
    answers:
      - { when: status == 200 and body.ok, value: body.value }
      - &refuse { when: 'status == 503 and body.error == "node is not the leader"', is: not done }
  write:
    promise: linearizable
    post: /op
    body: '{"Op":"put","Key":{{ key | tojson }},"Value":{{ value | tojson }}}'
    answers:
      - { when: status == 200 and body.ok, is: done }
      - *refuse

variants:
  # Reads of the called node's own memory: made in another way, with and without the old key.
  stale:
    operations:
      read: &stale
        promise: stale
        get: "/stale?key={{ key | percent }}"
        answers: [{ when: status == 200, value: body.value }]
  stale-null:
    operations:
      read: { <<: *stale, post: null }
  # The promise comes with the answer.
  marked:
    operations:
      read:
        get: "/stale?key={{ key | percent }}"
        answers: [{ when: status == 200, promise: stale, value: body.value }]
  token:
    secrets: { token: { env: KVD_TOKEN } }
    headers: { Authorization: "Bearer {{ secret.token }}" }
