operations:
  write:
    promise: linearizable
    put: "/kv/{{ key | percent }}"
    body: { value: "{{ value }}" }
    answers: [{ when: ok, is: done }, { when: '"not the leader" in text', is: not done }]
  read:
    promise: linearizable
    get: "/kv/{{ key | percent }}"
    answers: [{ when: ok, value: body.value }, { when: status == 404, value: none }]
