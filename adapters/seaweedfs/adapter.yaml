# yaml-language-server: $schema=../schema.json
#
# The masters of SeaweedFS, which give out file ids. Each node also runs a volume server: a new
# leader continues after the highest id that a volume holds, so every id has to be used.

about: SeaweedFS, a master and a volume server on each node; file ids

protocol:
  name: seaweedfs
  framing: grpc
  body: protobuf
  calls:
    /protobuf.Raft/OnSendVoteRequest: vote_request
    /protobuf.Raft/OnSendAppendEntriesRequest: append_entries
    /protobuf.Raft/OnSendSnapshot*: other
    /master_pb.Seaweed/*: other
  # The first leader has term 0, which raftq takes for none. So terms are one higher than in the logs.
  all: { term: { field: 1, add: 1 } }
  vote_request: { from: 4, last: { index: 2, term: { field: 3, add: 1 } } }
  vote_answer: { granted: 2 }
  append_entries:
    from: 5
    previous: { index: 2, term: { field: 3, add: 1 } }
    commit: 4
    entries: { each: 6, index: 1, term: { field: 2, add: 1 }, hash: [3, 4] }
  append_answer: { granted: 4, last_index: 2 }

node:
  program: &weed '{{ tool("seaweedfs/bin/weed") }}'
  packages: ["pkg:conda/seaweedfs@4.18?build=hfc2019e_0&checksum=sha256:9267bfd6eaa3b3c0fd8278f28cca98b8f63c8593b1ab02b309aad26043445288"]
  args:
    - -logtostderr
    - master
    - -ip={{ node.address }}
    - -mdir={{ node.data }}/master
    - -port={{ node.ports.client }}
    - -port.grpc={{ node.ports.peer }}
    - -peers={% for n in nodes %}{{ n.address }}:{{ n.ports.client }}.{{ n.ports.peer }}{{ "" if loop.last else "," }}{% endfor %}
    - -electionTimeout=2s
    - -volumeSizeLimitMB=16
    - -resumeState
    - -telemetry=false
  version_args: [version]
  before:
    - command: [mkdir, -p, '{{ node.data }}/master', '{{ node.data }}/volumes']
  sidecars:
    - command:
        - *weed
        - -logtostderr
        - volume
        - -ip={{ node.address }}
        - -dir={{ node.data }}/volumes
        - -port={{ node.ports.volume }}
        - -port.grpc={{ node.ports.volume_grpc }}
        - -master={% for n in nodes %}{{ n.address }}:{{ n.ports.client }}.{{ n.ports.peer }}{{ "" if loop.last else "," }}{% endfor %}
        - -max=20
        - -preStopSeconds=0
  # Its servers listen at sockets with fixed names in /tmp.
  private_tmp: true
  ports: { peer: 19333, client: 9333, volume: 8080, volume_grpc: 18080 }
  start_within: 90s
  recovers_within: 40s

base: "http://{{ node.address }}:{{ node.ports.client }}"

steps:
  - name: wait for a volume
    run: once
    get: /dir/assign
    answers: &assigned [{ when: body.fid, is: done }, { is: not done }]
  # As soon as there is a volume, a new leader refuses requests for its first 15 seconds.
  - { name: wait for the leader, run: once, get: /dir/assign, answers: *assigned }

# It has no term. A member is written HOST:PORT.GRPC_PORT.
status:
  get: /cluster/status
  leads: body.IsLeader
  leader: body.Leader
  member: node.address ~ ":" ~ node.ports.client ~ "." ~ node.ports.peer

operations:
  # Only for the checks `available` and `recovers`: nothing can read it.
  write: { promise: nothing, get: /dir/assign, answers: *assigned }

extras:
  # A file id is a volume, a comma, the number of the file, and a random cookie of 8 digits. After a
  # change of leader, numbers may go back and be used again in another volume.
  next_id:
    first: { get: /dir/assign, answers: *assigned }
    put: "http://{{ first.body.url }}/{{ first.body.fid }}?fsync=true"
    body: "{{ value }}"
    answers:
      - { when: status == 201, value: "first.body.fid[:-8]" }
      - { is: unknown }

# No `small-log` or `compact`: a master has no setting and no request for snapshots, and file ids do
# not fill its log.
variants:
  # Its second implementation of Raft, whose messages raftq does not read. Only this one has requests
  # for transfers and members.
  hashicorp:
    protocol: null
    node: { more_args: [-raftHashicorp] }
    admin:
      transfer:
        grpc: master_pb.Seaweed/RaftLeadershipTransfer
        socket: "{{ node.peer }}"
        body: { target_id: "{{ target.client }}", target_address: "{{ target.peer }}" }
        answers: &done [{ when: ok, is: done }]
      add:
        grpc: master_pb.Seaweed/RaftAddServer
        socket: "{{ node.peer }}"
        body: { id: "{{ target.client }}", address: "{{ target.peer }}", voter: true }
        answers: *done
      # After a restart, a leader adds all of its `-peers` again. So a removed node must not run on, or it
      # would lose its data as a voter.
      remove:
        stop_first: true
        grpc: master_pb.Seaweed/RaftRemoveServer
        socket: "{{ node.peer }}"
        body: { id: "{{ target.client }}", force: true }
        answers: *done
