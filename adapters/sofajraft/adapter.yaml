# yaml-language-server: $schema=../schema.json
#
# SOFAJRaft, the Java library used by Nacos and Seata, in a small key-value server. Its sources are
# next to this file, and `raftq get sofajraft` builds it with Maven.

about: a key-value server on SOFAJRaft

# Version 1 of Bolt: a header, the name of a Java class, and that class in protobuf. The numbers
# are those of rpc.proto in the library's jar. A heartbeat is an append without entries.
protocol:
  name: sofajraft
  framing:
    magic: "0x01"
    length: [u16be@14, u16be@16, u32be@18]
    parts: [class: u16be@14, routing: u16be@16, body: rest]
    responses:
      magic: "0x01"
      length: [u16be@12, u16be@14, u32be@16]
      parts: [class: u16be@12, routing: u16be@14, body: rest]
  body: protobuf
  id: $header.u32be@5
  kind:
    # What follows `com.alipay.sofa.jraft.rpc.RpcRequests$`. Bolt's keep-alives have no class.
    field: [$class.bytes@38, $class]
    values:
      RequestVoteRequest: vote_request
      RequestVoteResponse: vote_answer
      AppendEntriesRequest: append_entries
      AppendEntriesResponse: append_answer
      InstallSnapshotRequest: snapshot
      InstallSnapshotResponse: snapshot_answer
      TimeoutNowRequest: timeout_now
      TimeoutNowResponse: other
      GetFileRequest: other
      GetFileResponse: other
      ReadIndexRequest: other
      ReadIndexResponse: other
      PingRequest: other
      ErrorResponse: other
      "": other
  vote_request: { term: 4, last: { term: 5, index: 6 }, pre_vote: 7 }
  pre_vote_term: next
  append_entries:
    term: 4
    previous: { term: 5, index: 6 }
    commit: 8
    entries: { each: 7, term: 1, hash: $entry, data: { field: 9, length: 4 } }
  snapshot: { term: 4, last: { index: "5.1", term: "5.2" } }
  timeout_now: { term: 4 }
  # With an error in field 99, the other fields are only fillers.
  vote_answer: &response { when: { not: 99 }, term: 1, granted: 2 }
  append_answer: *response
  snapshot_answer: *response
  optional: [99]

node:
  program: &program '{{ tool("sofajraft-1.4.1/raftq-sofajraft") }}'
  packages: &packages ["pkg:maven/com.alipay.sofa/jraft-core@1.4.1?sources=server"]
  args:
    # A cheap start.
    - -XX:TieredStopAtLevel=1
    - -XX:+UseSerialGC
    - -Xmx256m
    # No files outside the node's directory, and no DNS.
    - -XX:-UsePerfData
    - -Djava.io.tmpdir={{ node.data }}
    - -Duser.home={{ node.data }}
    - -Dsofa.middleware.log.disable=true
    - -Dbolt.netty.epoll.switch=false
    - -Djdk.net.hosts.file=/etc/hosts
    - -Djava.net.preferIPv4Stack=true
    # Short lines, and no stack trace of Bolt for each attempt to connect.
    - -Dorg.slf4j.simpleLogger.log.com.alipay.sofa.common.log=error
    - -Dorg.slf4j.simpleLogger.showDateTime=true
    - -Dorg.slf4j.simpleLogger.showShortLogName=true
    - -Dorg.slf4j.simpleLogger.showThreadName=false
    # 1.4.0 reads private fields of Throwable and ArrayList.
    - --add-opens=java.base/java.lang=ALL-UNNAMED
    - --add-opens=java.base/java.util=ALL-UNNAMED
    # For RocksDB.
    - --enable-native-access=ALL-UNNAMED
    # The defaults, unless a run chooses `settings`.
    - -DmaxEntriesSize={{ settings.maxEntriesSize | default(1024) }}
    - -DmaxByteCountPerRpc={{ settings.maxByteCountPerRpc | default(131072) }}
    - -DmaxReplicatorInflightMsgs={{ settings.maxReplicatorInflightMsgs | default(256) }}
    - -DapplyBatch={{ settings.applyBatch | default(32) }}
    - -DstepDownWhenVoteTimedout={{ settings.stepDownWhenVoteTimedout | default("true") }}
    - raftq.sofajraft.Main
    - --name={{ node.name }}
    - --data={{ node.data }}
    - "{% for n in nodes %}--node={{ n.name }}/{{ n.peer }}/{{ n.client }}\0{% endfor %}"
  join_args: [--join]
  env: { ROCKSDB_MUSL_LIBC: "false" }
  ports: { peer: 8300, client: 8350 }
  start_within: 60s
  recovers_within: 30s

status:
  get: /status
  leads: body.leads
  leader: body.leader
  member: body.peer
  term: body.term

members:
  get: /members
  list: body.members
  name: member.name
  id: member.peer
  peer: member.peer
  client: member.client
  votes: member.votes

# Every node serves reads, by the library's read index. Only the leader accepts changes.
operations:
  read:
    promise: linearizable
    post: /call
    body: &read { do: read, key: "{{ key }}" }
    answers: &value
      - { when: status == 200, value: body.value }
      - &not_done { when: body.outcome == "not done", is: not done }
      - &unknown { when: body.outcome == "unknown", is: unknown }
  write:
    promise: linearizable
    post: /call
    body: { do: write, key: "{{ key }}", value: "{{ value }}" }
    answers: &change
      - { when: status == 200 and body.done, is: done }
      - { when: status == 200, is: refused }
      - *not_done
      - *unknown
  cas:
    promise: linearizable
    post: /call
    body: { do: cas, key: "{{ key }}", from: "{{ from }}", value: "{{ to }}" }
    answers: *change
  create:
    promise: linearizable
    post: /call
    body: { do: create, key: "{{ key }}", value: "{{ value }}" }
    answers: *change
  remove:
    promise: linearizable
    post: /call
    body: { do: remove, key: "{{ key }}" }
    answers: *change
  list:
    promise: linearizable
    post: /call
    body: &list { do: list, key: "{{ prefix }}" }
    answers: &listing
      - { when: status == 200, listing: body.keys }
      - *not_done
      - *unknown

extras:
  local_read: { post: /local, body: *read, answers: *value }
  local_list: { post: /local, body: *list, answers: *listing }

admin:
  add:
    start_first: true
    post: /admin
    body: &add { do: add, peer: "{{ target.peer }}" }
    answers: &changed
      - { when: status == 200, is: done }
      - *unknown
  add_learner:
    start_first: true
    post: /admin
    body: { do: add_learner, peer: "{{ target.peer }}" }
    answers: *changed
  promote: { post: /admin, body: *add, answers: *changed }
  remove: { post: /admin, body: { do: remove, peer: "{{ target.peer }}" }, answers: *changed }
  transfer: { post: /admin, body: { do: transfer, peer: "{{ target.peer }}" }, answers: *changed }
  compact: { at: target, post: /admin, body: { do: compact }, answers: *changed }

settings:
  maxEntriesSize: { values: [1, 3] }
  # The size of the chunks of a snapshot.
  maxByteCountPerRpc: { values: [256] }
  maxReplicatorInflightMsgs: { values: [1] }
  applyBatch: { values: [1] }
  stepDownWhenVoteTimedout: { values: [false] }

variants:
  # The previous release.
  v1.4.0:
    node:
      program: '{{ tool("sofajraft-1.4.0/raftq-sofajraft") }}'
      packages: ["pkg:maven/com.alipay.sofa/jraft-core@1.4.0?sources=server"]
  # The default release by its name, as in `upgrade_to`.
  v1.4.1:
    node: { program: *program, packages: *packages }
  # A snapshot every second.
  small-log:
    node: { more_args: [--small-log] }
  # Reads return the data of the called node, and are declared as stale.
  stale:
    operations:
      read: { promise: stale, post: /local }
      list: { promise: stale, post: /local }
  # Half of the library's timeouts. Hunts use it.
  quick:
    node: { more_args: [--election-ms=500] }
