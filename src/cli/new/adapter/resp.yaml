operations:
  write:
    promise: linearizable
    resp: [SET, "{{ key }}", "{{ value }}"]
    answers: [{ when: text == "OK", is: done }, { when: '"MOVED" in error', is: not done }]
  read:
    promise: linearizable
    resp: [GET, "{{ key }}"]
    answers: [{ value: body }]
