about: a server with nothing but a write and a stale read

node:
  program: python3
  args:
    - "{{ folder }}/hasty.py"
    - "{{ node.name }}"
    - "{{ node.address }}"
    - "{% for n in nodes[1:] %}{{ n.address }} {% endfor %}"
  ports: { peer: 7000, client: 8000 }
  start_within: 60s

base: "http://{{ node.address }}:{{ node.ports.client }}"

status: { get: /status, leads: body.leads, leader: body.leader }

operations:
  read:
    promise: stale
    get: "/{{ key }}"
    answers: [{ when: status == 200, value: body.value }]
  write:
    promise: linearizable
    put: "/{{ key }}"
    body: "{{ value }}"
    answers: [{ when: status == 200, is: done }, { when: status == 421, is: not done }, { is: unknown }]
