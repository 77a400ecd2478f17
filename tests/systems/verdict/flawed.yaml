about: a server with flaws that files in its data directory switch on

node:
  program: python3
  args:
    - "{{ folder }}/flawed.py"
    - "{{ node.name }}"
    - "{{ node.data }}"
    - "{{ node.address }}"
    - "{{ nodes[0].address }}:8000"
  ports: { peer: 7000, client: 8000 }
  start_within: 10s

base: "http://{{ node.address }}:{{ node.ports.client }}"

status: { get: /state, leads: body.leads, leader: body.leader, member: none, term: none }

operations:
  read:
    promise: linearizable
    get: "/k/{{ key | percent }}"
    answers: &value
      - { when: status == 200, value: text }
      - { when: status == 404, value: none }
      - { when: status == 503, is: not done }
  write:
    promise: linearizable
    post: "/k/{{ key | percent }}"
    body: "{{ value }}"
    answers:
      - { when: status == 200, is: done }
      - { when: status == 503, is: unknown }

extras:
  local_read: { get: "/local/k/{{ key | percent }}", answers: *value }
