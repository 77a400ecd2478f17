about: a register on one node, for faults of its clock
node:
  program: python3
  args: ["{{ folder }}/ticking.py", "{{ node.address }}", "{{ node.ports.client }}", "{{ node.ports.peer }}"]
  ports: { peer: 7000, client: 8000 }
base: "http://{{ nodes[0].address }}:{{ nodes[0].ports.client }}"
status: { get: /state, leads: node.index == 1, leader: "'n1'", member: node.name, term: none }
operations:
  read:
    promise: linearizable
    get: "/k/{{ key | percent }}"
    answers: [{ when: status == 200, value: text }, { when: status == 404, value: none }]
  write:
    promise: linearizable
    post: "/k/{{ key | percent }}"
    body: "{{ value }}"
    answers: [{ when: status == 204, is: done }]
