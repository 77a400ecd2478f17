# A raftq agent for this host, and the fleet's server (docs/fleet.md). `make dist` builds the image.
#
#   export SERVER=10.0.0.9 TOKEN=...            # the same on all hosts
#   docker compose --profile server up -d       # on the host with that address
#   docker compose up -d                        # on the others
#   sudo raftq --rules partition.yaml --fleet nats://$TOKEN@$SERVER:4747
name: raftq
services:
  agent:
    image: raftq:0.1.0
    command: [agent, --attach-only, "--fleet=nats://${TOKEN:?}@${SERVER:?}:4747"]
    network_mode: host
    pid: host
    uts: host
    cap_add: [NET_ADMIN, SYS_ADMIN, SYS_PTRACE, DAC_READ_SEARCH, NET_RAW, KILL, SYS_NICE]
    security_opt: [apparmor=unconfined]
    # With these records, the next agent removes what a killed one has left.
    volumes: [/run/raftq:/run/raftq]
    restart: unless-stopped
  server:
    profiles: [server]
    image: nats:2
    command: [--jetstream, "--addr=${SERVER:?}", --port=4747, "--auth=${TOKEN:?}"]
    network_mode: host
    restart: unless-stopped
