# yaml-language-server: $schema=../schema.json

about: Nomad servers, by the HTTP API of their variables

protocol: hashicorp

node:
  program: '{{ tool("nomad/bin/nomad") }}'
  packages: ["pkg:conda/nomad@1.11.3?build=h7c397b8_0&checksum=sha256:c74ba7ce3b5a9c420276cadcc49cd996f628b513d950450cf798ddc1852f7dc1"]
  args: [agent, '-config={{ node.data }}/nomad.hcl']
  version_args: [version]
  # Servers only: a client would look for cloud metadata. Consul and the update check are off.
  files:
    nomad.hcl: |
      name = "{{ node.name }}"
      data_dir = "{{ node.data }}/nomad"
      bind_addr = "{{ node.address }}"
      disable_update_check = true
      ports { http = {{ node.ports.client }}, rpc = {{ node.ports.peer }}, serf = {{ node.ports.gossip }} }
      client { enabled = false }
      consul { auto_advertise = false, server_auto_join = false, client_auto_join = false }
      autopilot {
        cleanup_dead_servers = false
        # A new server gets its vote soon, also behind a slow link.
        server_stabilization_time = "1s"
        last_contact_threshold = "5s"
        max_trailing_logs = 5000
      }
      limits { http_max_conns_per_client = 0 }
      server {
        enabled = true
        bootstrap_expect = {{ 0 if joined else nodes | length }}
        server_join {
          retry_join = [{% for n in nodes %}"{{ n.address }}:{{ n.ports.gossip }}",{% endfor %}]
          retry_interval = "1s"
        }
      }
  ports: { peer: 4647, gossip: 4648, client: 4646 }
  peer_ports: [gossip]
  # If the gossip has not missed a replaced server, the leader adds it at its next check: once a minute.
  start_within: 120s
  recovers_within: 30s

connect:
  variables:
    NOMAD_TOKEN: token
    NOMAD_ADDR: tls
    NOMAD_CACERT: cacert
    NOMAD_CAPATH: capath
    NOMAD_SKIP_VERIFY: skip_verify
    NOMAD_CLIENT_CERT: cert
    NOMAD_CLIENT_KEY: key
    NOMAD_TLS_SERVER_NAME: server_name
    NOMAD_NAMESPACE: namespace
  options: { namespace: default }
  headers: { X-Nomad-Token: "{{ connect.token }}" }
  denied:
    - when: status == 403
      hint: the token needs read for agent, and all capabilities for the variables raftq-test/*
  # As in server.global.nomad.
  server_names: [server]

steps:
  # A new server joins through the gossip, and autopilot gives it a vote later.
  - name: wait for its vote
    run: first_start
    if: joined
    get: /v1/operator/raft/configuration
    answers:
      - when: status == 200 and node.peer in (body.Servers | selectattr("Voter") | map(attribute="Address") | list)
        is: done

status:
  get: /v1/agent/self
  leads: body.stats.raft.state == "Leader"
  leader: body.stats.nomad.leader_addr or none
  member: node.peer
  term: body.stats.raft.term
  index: body.stats.raft.commit_index

# Autopilot removes a server that was cut off, and takes it back without a vote for some time. Unlike
# /v1/operator/raft/configuration, this list needs no management token. Its entries are text:
# {Suffrage:Voter ID:... Address:10.0.0.1:4647}
running:
  # The autopilot of a new leader does not wait until a learner is stable. It acts every 10 s.
  promotes_within: 15s
  lasting_effects: a client that misses its heartbeats counts as down, and its allocations are replaced
  configuration:
    get: /v1/agent/self
    list: body.stats.raft.latest_configuration.strip("[{}]").split("} {") if body.stats.raft.state == "Leader" else []
    name: member.split("Address:") | last
    peer: member.split("Address:") | last
    votes: member.startswith("Suffrage:Voter")

# A path may not have a dot. A deposed leader may answer a read, as Nomad's documentation says.
operations:
  read:
    promise: stale
    get: &var '/v1/var/{{ key | replace(".", "~") }}?namespace={{ connect.namespace | percent }}'
    answers: &value
      - { when: status == 200, value: body.Items.v }
      - { when: status == 404, value: none }
      - &unsure { when: status >= 500, is: unknown }
  write:
    promise: linearizable
    put: *var
    body: &item { Items: { v: "{{ value }}" } }
    answers: &change [{ when: status == 200, is: done }, { when: status == 409, is: unknown }, *unsure]
  cas:
    promise: linearizable
    first:
      get: *var
      answers: [{ when: status == 200 and body.Items.v == from, is: done }, { is: not done }]
    put: '/v1/var/{{ key | replace(".", "~") }}?namespace={{ connect.namespace | percent }}&cas={{ first.body.ModifyIndex }}'
    body: { Items: { v: "{{ to }}" } }
    answers: *change
  create:
    promise: linearizable
    put: '/v1/var/{{ key | replace(".", "~") }}?namespace={{ connect.namespace | percent }}&cas=0'
    body: *item
    answers: [{ when: status == 200, is: done }, { when: status == 409, is: refused }, *unsure]
  remove:
    promise: linearizable
    delete: *var
    answers: [{ when: ok, is: done }, *unsure]
  # A listing has only names. The name of an element of a set ends with its value.
  list:
    promise: stale
    get: '/v1/vars?namespace={{ connect.namespace | percent }}&prefix={{ prefix | replace(".", "~") }}'
    answers:
      - when: status == 200
        listing: body
        item: { key: 'item.Path | replace("~", ".")', value: 'item.Path | replace("~", ".") | split("/") | last' }
      - *unsure

extras:
  local_read: { get: '/v1/var/{{ key | replace(".", "~") }}?namespace={{ connect.namespace | percent }}&stale', answers: *value }

admin:
  transfer:
    put: /v1/operator/raft/transfer-leadership?address={{ target.peer }}
    answers: [{ when: status == 200, is: done }, *unsure]
  # A new server asks to join by itself.
  add: { get: /v1/operator/raft/configuration, answers: [{ when: status == 200, is: done }, *unsure] }
  # A leader takes back a server that is alive in the gossip, so it has to leave that first.
  remove:
    stop_first: true
    command:
      - sh
      - -c
      - |
        api() { curl -q -fsS --noproxy '*' -X "$1" "http://{{ node.client }}/v1/$2"; }
        api PUT 'agent/force-leave?node={{ target.name }}.global' || exit
        peers=$(api GET operator/raft/configuration) || exit
        id=$(echo "$peers" | tr '{' '\n' | grep -F '"{{ target.peer }}"' | grep -o '"ID":"[^"]*' | cut -d '"' -f 4)
        [ -z "$id" ] || api DELETE "operator/raft/peer?id=$id"
    answers: [{ when: exit == 0, is: done }, { is: unknown }]

variants:
  # Snapshots are frequent enough for a short experiment to see some.
  small-log:
    node:
      more_args: ['-config={{ node.data }}/small-log.hcl']
      files:
        small-log.hcl: |
          server { raft_snapshot_threshold = 10, raft_snapshot_interval = "500ms", raft_trailing_logs = 10 }
