operations:
  write:
    promise: linearizable
    command: [./kvc, "{{ node.client }}", put, "{{ key }}", "{{ value }}"]
    answers: [{ when: ok, is: done }, { when: '"not the leader" in stderr', is: not done }]
  read:
    promise: linearizable
    command: [./kvc, "{{ node.client }}", get, "{{ key }}"]
    answers: [{ when: ok, value: text | trim or none }]
