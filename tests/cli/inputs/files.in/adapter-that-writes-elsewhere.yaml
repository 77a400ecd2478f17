about: a server
node: { files: { "../../notes": x, /etc/motd: x, conf/a.conf: x }, program: sh, args: [-c, exit], ports: { peer: 1, client: 2 } }
base: http://{{ node.address }}:{{ node.ports.client }}
status: { get: /, leads: 'true' }
operations:
  read: { promise: linearizable, get: /, answers: [{ when: 'true', value: text }] }
  write: { promise: linearizable, put: /, answers: [{ when: 'true', is: done }] }
