# A container with the binary of the system under test, and the libraries of this host.
services:
  node:
    image: localhost/etcd:example
    volumes: ["${BINARY}:/bin/${SYSTEM}:ro", "/lib:/lib:ro", ".:/project:ro"]
