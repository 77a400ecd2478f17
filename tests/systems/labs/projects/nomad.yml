# Each server is in the network of an older container.
x-holder: &holder
  image: localhost/etcd:example
  entrypoint: [sleep, 1d]
x-server: &server
  extends: { file: node.yml, service: node }
  entrypoint: [nomad, agent, -config=/project/nomad.hcl]
services:
  net1: *holder
  net2: *holder
  net3: *holder
  node1: { <<: *server, network_mode: "service:net1" }
  node2: { <<: *server, network_mode: "service:net2" }
  node3: { <<: *server, network_mode: "service:net3" }
