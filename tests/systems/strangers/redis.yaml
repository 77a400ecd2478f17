# One Redis server.
node:
  program: bash
  args: [-c, 'exec -a redis-server redis-check-rdb --dir {{ node.data }} --protected-mode no --appendonly yes']
  ports: { peer: 6379 }
  sizes: [1]
status: { resp: [ROLE], leads: 'body[0] == "master"' }
operations:
  write: { promise: linearizable, resp: [SET, "{{ key }}", "{{ value }}"], answers: [{ when: text == "OK", is: done }] }
  read: { promise: linearizable, resp: [GET, "{{ key }}"], answers: [{ value: body }] }
  create:
    promise: linearizable
    resp: [SETNX, "{{ key }}", "{{ value }}"]
    answers: [{ when: body == 1, is: done }, { is: refused }]
variants:
  error: { operations: { read: { resp: [GETT, "{{ key }}"] } } }
  # It reads only if an earlier write has used the same connection.
  connection:
    operations:
      write: { resp: [CLIENT, SETNAME, "{{ value }}"] }
      read: { resp: [CLIENT, GETNAME], answers: [{ value: 'body if "set/" in key else none' }] }
      create: null
  driver:
    driver: { program: python3, args: ["{{ folder }}/driver.py"] }
    operations:
      write: { driver: write }
      read: { driver: read }
      create: { driver: create, answers: [{ when: body.reply == ":0", is: refused }, { is: done }] }
