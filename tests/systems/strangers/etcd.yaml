# etcd by its gRPC API. Every node takes writes, so only the wire shows the leader.
node:
  program: '{{ tool("etcd/usr/bin/etcd") }}'
  args: ["--name={{ node.name }}", "--data-dir={{ node.data }}/etcd",
         "--listen-peer-urls=http://{{ node.peer }}", "--initial-advertise-peer-urls=http://{{ node.peer }}",
         "--listen-client-urls=http://{{ node.client }}", "--advertise-client-urls=http://{{ node.client }}",
         "--initial-cluster={% for n in nodes %}{{ n.name }}=http://{{ n.peer }},{% endfor %}"]
  ports: { peer: 2380, client: 2379 }
proto: etcd.proto
operations:
  write:
    promise: linearizable
    grpc: Put
    body: { key: "{{ key }}", value: "{{ value | b64encode }}" }
    answers: [{ when: ok, is: done }]
  read:
    promise: linearizable
    grpc: Range
    body: { key: "{{ key }}" }
    answers: [{ when: ok, value: "body.kvs[0].value | b64decode" }]
variants:
  http: { operations: { read: { post: /v3/kv/range, body: { key: "{{ key | b64encode }}" } } } }
  # The test writes these files.
  tls:
    node:
      more_args: ["--listen-client-urls=https://{{ node.client }}", "--advertise-client-urls=https://{{ node.client }}",
                  "--cert-file={{ folder }}/own.pem", "--key-file={{ folder }}/own.pem"]
    base: "https://{{ node.client }}"
    tls: { ca: own.pem }
