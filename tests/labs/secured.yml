# etcd for clients with certificates. That of each node has only the name of its service.
x-etcd: &etcd
  image: localhost/etcd:example
  entrypoint:
    - sh
    - -c
    - >-
      exec etcd --name $$0 --cert-file /certs/$$0.pem --key-file /certs/$$0.key
      --initial-advertise-peer-urls http://$$0:2380 --advertise-client-urls https://$$0:2379
  environment:
    ETCD_DATA_DIR: /data
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_LISTEN_CLIENT_URLS: https://0.0.0.0:2379
    ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
    ETCD_CLIENT_CERT_AUTH: "true"
    ETCD_TRUSTED_CA_FILE: /certs/ca.pem
  volumes: [./certs:/certs:ro, /data]
name: secured
services:
  etcd1: { <<: *etcd, command: etcd1 }
  etcd2: { <<: *etcd, command: etcd2 }
  etcd3: { <<: *etcd, command: etcd3 }
