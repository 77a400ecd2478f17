# Two networks, another port for routes, none for monitoring, and names that differ from the services'.
x-server: &server
  extends: { file: node.yml, service: node }
  networks: [apps, peers]
  entrypoint:
    - sh
    - -c
    - >-
      exec nats --name "$$0" --jetstream --store_dir /data --cluster_name shop --cluster nats://0.0.0.0:4245
      --routes nats://node1:4245,nats://node2:4245,nats://node3:4245
services:
  node1: { <<: *server, command: east }
  node2: { <<: *server, command: west }
  node3: { <<: *server, command: north }
networks: { apps: {}, peers: {} }
