# yaml-language-server: $schema=../schema.json
#
# Apache Ratis, the Java library used by Ozone and IoTDB, in a small key-value server. Its sources
# are next to this file, and `raftq get ratis` builds it with Maven. Their package raftq.kv is a
# link to that of the adapter sofajraft.

about: a key-value server on Apache Ratis

# The numbers are those of the library's Raft.proto. A heartbeat is an append without entries.
protocol:
  name: ratis
  framing: grpc
  calls:
    /ratis.grpc.RaftServerProtocolService/requestVote: vote_request
    # A stream, in which a request may stay without a response.
    /ratis.grpc.RaftServerProtocolService/appendEntries:
      request: { kind: append_entries, id: "1.4" }
      response: { kind: append_answer, id: "1.4" }
    /ratis.grpc.RaftServerProtocolService/installSnapshot: snapshot
    # It has no term.
    /ratis.grpc.RaftServerProtocolService/startLeaderElection: other
    /ratis.grpc.RaftServerProtocolService/readIndex: other
  # In a response to a leader, this is the follower's term from before the request.
  all: { term: 2 }
  vote_request: { last: { term: "3.1", index: "3.2" }, pre_vote: 4 }
  vote_answer: { granted: "1.15" }
  append_entries:
    previous: { term: "3.1", index: "3.2" }
    commit: 5
    entries: { each: 4, term: 1, index: 2, hash: $entry }
  # The index is -1 after a heartbeat and in a refusal.
  append_answer: { granted: "1.15", match_index: 6 }
  snapshot: { last: { term: 3.4.1, index: 3.4.2 } }
  # SUCCESS or ALREADY_INSTALLED.
  snapshot_answer: { granted: { field: 3, is: [0, 3] } }
  # Absent in a refusal, with an empty log, in a success, and in a heartbeat.
  optional: ["1.15", "3.1", "3.2", 3, 4]

node:
  program: '{{ tool("ratis-3.3.0/raftq-ratis") }}'
  packages: ["pkg:maven/org.apache.ratis/ratis-server@3.3.0?sources=server"]
  args:
    # A cheap start.
    - -XX:TieredStopAtLevel=1
    - -XX:+UseSerialGC
    - -Xmx256m
    # No files outside the node's directory, and no DNS.
    - -XX:-UsePerfData
    - -Djava.io.tmpdir={{ node.data }}
    - -Dorg.apache.ratis.thirdparty.io.netty.transport.noNative=true
    - -Djdk.net.hosts.file=/etc/hosts
    - -Djava.net.preferIPv4Stack=true
    # Short lines.
    - -Dorg.slf4j.simpleLogger.showDateTime=true
    - -Dorg.slf4j.simpleLogger.showShortLogName=true
    - -Dorg.slf4j.simpleLogger.showThreadName=false
    # The defaults, unless a run chooses `settings`.
    - -Draft.server.leaderelection.pre-vote={{ settings.pre_vote | default("true") }}
    - -Draft.server.log.appender.buffer.element-limit={{ settings.entries_per_append | default(256) }}
    - -Draft.server.log.appender.snapshot.chunk.size.max={{ settings.snapshot_chunk | default("16MB") }}
    - -Draft.server.log.force.sync.num={{ settings.entries_per_sync | default(128) }}
    - -Draft.server.log.purge.preservation.log.num={{ settings.kept_entries | default(0) }}
    - -Draft.server.log.segment.cache.num.max={{ settings.cached_segments | default(6) }}
    - raftq.ratis.Main
    - --name={{ node.name }}
    - --data={{ node.data }}
    - "{% for n in nodes %}--node={{ n.name }}/{{ n.peer }}/{{ n.client }}\0{% endfor %}"
  join_args: [--join]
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

# No learners: a listener of Ratis has to be started as one.
admin:
  add:
    start_first: true
    post: /admin
    body: { do: add, peer: "{{ target.peer }}" }
    answers: &changed
      - { when: status == 200, is: done }
      - *unknown
  remove: { post: /admin, body: { do: remove, peer: "{{ target.peer }}" }, answers: *changed }
  transfer: { post: /admin, body: { do: transfer, peer: "{{ target.peer }}" }, answers: *changed }
  compact: { at: target, post: /admin, body: { do: compact }, answers: *changed }

settings:
  pre_vote: { values: [false] }
  entries_per_append: { values: [1, 3] }
  snapshot_chunk: { values: [1KB] }
  entries_per_sync: { values: [1] }
  kept_entries: { values: [50] }
  cached_segments: { values: [1] }

variants:
  # A snapshot every 100 entries, and segments of 4 KB.
  small-log:
    node: { more_args: [--small-log] }
  # Reads return the data of the called node, and are declared as stale.
  stale:
    operations:
      read: { promise: stale, post: /local }
      list: { promise: stale, post: /local }
  # Elections after 0.5 to 1 s instead of 1 to 2 s. Hunts use it.
  quick:
    node: { more_args: [--election-ms=500] }
  # Avoids a bug of 3.3.0 by which a follower acknowledges entries that it has not stored.
  no-compose:
    node:
      env: { JDK_JAVA_OPTIONS: -Draft.server.log.append-entries.compose.enabled=false }
