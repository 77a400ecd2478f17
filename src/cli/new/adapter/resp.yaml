operations:
  write:
    promise: linearizable
    resp: [SET, "{{ key }}", "{{ value }}"]
    # Some leaders also say MOVED when they are deposed during a write, which may still commit. If yours
    # says it only before a write enters the log, make that `not done`.
    answers: [{ when: text == "OK", is: done }, { when: '"MOVED" in error', is: unknown }]
  read:
    promise: linearizable
    resp: [GET, "{{ key }}"]
    answers: [{ value: body }]
