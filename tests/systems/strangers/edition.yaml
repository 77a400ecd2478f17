# edition.py, whose types are found by reflection.
node:
  program: python3
  args: ["{{ folder }}/edition.py", "{{ node.peer }}"]
  ports: { peer: 5000 }
  sizes: [1]
  start_within: 60s
operations:
  write: { promise: nothing, grpc: Put, body: { key: "{{ key }}", value: "{{ value }}" }, answers: [{ is: done }] }
  read: { promise: nothing, grpc: Get, body: { key: "{{ key }}" }, answers: [{ value: body.value or none }] }
