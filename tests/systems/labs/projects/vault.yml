# Integrated storage, and a key with which the test unseals each node.
x-server: &server
  extends: { file: node.yml, service: node }
  working_dir: /data
  entrypoint: [vault, server, -config=/project/vault.hcl]
services:
  node1:
    <<: *server
    environment: { VAULT_API_ADDR: "http://node1:8200", VAULT_CLUSTER_ADDR: "https://node1:8201" }
  node2:
    <<: *server
    environment: { VAULT_API_ADDR: "http://node2:8200", VAULT_CLUSTER_ADDR: "https://node2:8201" }
  node3:
    <<: *server
    environment: { VAULT_API_ADDR: "http://node3:8200", VAULT_CLUSTER_ADDR: "https://node3:8201" }
