# Three brokers that are controllers too, and one that is not. All have a listener for clients at 9093,
# the usual port of controllers. As in Kafka's images, a script writes the settings into a file.
x-server: &server
  image: localhost/etcd:example
  volumes: ["/lib:/lib:ro", "/usr:/usr:ro", "${JAVA}:${JAVA}:ro", "${JAVA_ETC}:${JAVA_ETC}:ro", "${JARS}:/libs:ro"]
  environment:
    JDK_JAVA_OPTIONS: -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx512m
  entrypoint:
    - sh
    - -ec
    - |
      cat >/tmp/server.properties <<END
      node.id=$$0
      process.roles=$$2
      listeners=PLAINTEXT://:19092,APPS://:9093$$3
      advertised.listeners=PLAINTEXT://$$1:19092,APPS://$$1:9093
      listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,APPS:PLAINTEXT
      controller.listener.names=CONTROLLER
      controller.quorum.voters=7@node1:29093,0@node2:29093,3@node3:29093
      initial.broker.registration.timeout.ms=300000
      log.dirs=/data
      END
      ${JAVA}/bin/java -cp '/libs/*' kafka.tools.StorageTool format -g -t raftq-kafka-cluster-0A -c /tmp/server.properties
      exec ${JAVA}/bin/java -cp '/libs/*' kafka.Kafka /tmp/server.properties
services:
  node1: { <<: *server, command: "7 node1 broker,controller ,CONTROLLER://:29093" }
  node2: { <<: *server, command: "0 node2 broker,controller ,CONTROLLER://:29093" }
  node3: { <<: *server, command: "3 node3 broker,controller ,CONTROLLER://:29093" }
  node4: { <<: *server, command: "4 node4 broker" }
