# yaml-language-server: $schema=../schema.json
#
# The controllers of Kafka 4, without brokers: their log of metadata is the Raft in Kafka. The driver
# `raftq-kafka` talks to them (its sources are next to this file). See docs/kafka.md.

about: Kafka's KRaft, a quorum of controllers

protocol: kraft

node:
  program: &java '{{ tool("kafka-4.4/kafka-java") }}'
  packages: &packages ["pkg:maven/org.apache.kafka/kafka_2.13@4.4.0?sources=server"]
  args: [kafka.Kafka, "{{ node.data }}/server.properties"]
  env:
    # The first two lines make a start cheap.
    JDK_JAVA_OPTIONS: >-
      -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xms128m -Xmx512m -XX:-UsePerfData
      -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote
      -Dorg.slf4j.simpleLogger.showDateTime=true
      -Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS
      -Dorg.slf4j.simpleLogger.showThreadName=false
      -Dorg.slf4j.simpleLogger.showShortLogName=true
      -Dorg.slf4j.simpleLogger.log.org.apache.kafka.common.config=warn
      -Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.NetworkClient=error
      -Dorg.slf4j.simpleLogger.log.org.apache.kafka.controller.ConfigurationControlManager=warn
      -Dorg.slf4j.simpleLogger.log.org.apache.kafka.controller.AclControlManager=warn
      -Dorg.slf4j.simpleLogger.log.org.apache.kafka.controller.QuorumController=warn
  files:
    # Peers use the first of the listeners. The driver needs the authorizer to list its keys.
    server.properties: |
      process.roles=controller
      node.id={{ node.index }}
      log.dirs={{ node.data }}/metadata
      listeners=PEER://{{ node.peer }},CLIENT://{{ node.client }}
      controller.listener.names=PEER,CLIENT
      listener.security.protocol.map=PEER:PLAINTEXT,CLIENT:PLAINTEXT
      controller.quorum.bootstrap.servers={{ nodes | map(attribute="peer") | join(",") }}
      authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
      super.users=User:ANONYMOUS
      num.network.threads=1
      num.io.threads=2
    # The arguments of the JVM that formats the directory. An ID is 16 bytes in base64.
    format.args: |
      kafka.tools.StorageTool format --cluster-id raftq-kafka-cluster-0A
      --config "{{ node.data }}/server.properties"
      {% if joined %}--no-initial-controllers{% else %}--initial-controllers {% for n in nodes -%}
      {{ n.index }}@{{ n.peer }}:raftq-directory-0{{ 1000 + n.index }}A{{ "" if loop.last else "," }}
      {%- endfor %}{% endif %}
  before: &before
    - command: [*java, &format "@{{ node.data }}/format.args"]
      creates: &formatted "{{ node.data }}/metadata/meta.properties"
  ports: { peer: 9093, client: 9094 }
  start_within: 90s
  recovers_within: 60s

driver:
  program: '{{ beside("raftq-kafka") }}'
  anonymous: true

# Kafka adds only a voter that runs and has caught up.
steps:
  - { name: become a voter, run: first_start, if: joined, driver: join, timeout: 5s }

status:
  driver: status
  leader: body.data.leader
  member: body.data.id
  term: body.data.epoch
  timeout: 1s

running:
  failover_within: 15s
  configuration:
    driver: voters
    list: body.data
    name: '"controller " ~ member.id'
    id: member.id
    # A voter names its leader also when it is cut off, or has lost its disk.
    healthy: member.fetches

# Every controller reads from its own copy. Kafka has no compare-and-set. There is no `remove`, so
# that raftq writes to no running cluster: its brokers would pass each key on to their clients, as a
# subscription to metrics.
operations:
  read: { promise: stale, driver: read }
  write: { promise: linearizable, driver: write }
  list: { promise: stale, driver: list }

extras:
  local_read: { driver: read }
  local_list: { driver: list }
  next_id: { driver: next_id }

# Kafka has no request for `transfer` or `compact`. A leader that is stopped hands over by itself.
admin:
  # The new node joins in its step.
  add: { driver: voters, answers: [{ when: body.data, is: done }] }
  remove: { driver: remove_voter }

settings:
  append.linger.ms:
    values: [0, 100]
    args: ["--override=controller.quorum.append.linger.ms={{ value }}"]
  # With 0, an idle leader writes nothing.
  max.idle.interval.ms:
    values: [0, 50]
    args: ["--override=metadata.max.idle.interval.ms={{ value }}"]
  bytes.between.snapshots:
    values: [1024]
    args: ["--override=metadata.log.max.record.bytes.between.snapshots={{ value }}"]

variants:
  # A fetch waits for up to 500 ms, which is not a setting.
  quick:
    node:
      more_args:
        - --override=controller.quorum.fetch.timeout.ms=1000
        - --override=controller.quorum.request.timeout.ms=1000
        - --override=controller.quorum.election.timeout.ms=300
        - --override=controller.quorum.election.backoff.max.ms=300
        - --override=controller.quorum.append.linger.ms=2
  # A new voter gets a snapshot at once. The log is deleted only once a minute, which is not a setting.
  small-log:
    node:
      more_args:
        - --override=metadata.log.max.record.bytes.between.snapshots=16384
        - --override=metadata.log.segment.ms=1000
        - --override=metadata.max.retention.bytes=1
  v4.0:
    node:
      program: &java40 '{{ tool("kafka-4.0/kafka-java") }}'
      packages: ["pkg:maven/org.apache.kafka/kafka_2.13@4.0.2?sources=server"]
      before: [{ command: [*java40, *format], creates: *formatted }]
  # The default release by its name, as in `upgrade_to`.
  v4.4:
    node: { program: *java, packages: *packages, before: *before }
