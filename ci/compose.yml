# A raftq agent for this host, and the fleet's server (docs/fleet.md). `make dist` builds the image.
#
#   raftq fleet keys keys     # once; each host needs keys/key and keys/controller.pub next to this
#                             # file, and the server's host keys/nats.conf
#   export SERVER=10.0.0.9                      # the same on all hosts
#   docker compose --profile server up -d       # on the host with that address
#   docker compose up -d                        # on the others
#   sudo raftq --rules partition.yaml --fleet nats://$SERVER:4747 \
#       --fleet-nkey keys/key --fleet-signing-key keys/controller.key
name: raftq
services:
  agent:
    image: localhost/raftq:0.4.0
    pull_policy: never
    command:
      - agent
      - --attach-only
      - --fleet=nats://${SERVER:?}:4747
      - --fleet-nkey=/run/secrets/key
      - --controller-key=/run/secrets/controller.pub
    secrets: [key, controller.pub]
    network_mode: host
    pid: host
    uts: host
    cgroup: host
    # Add SYS_RESOURCE for `files` on nodes that do not run as root. A runtime that does not have
    # it, such as one in a container, then cannot start the agent.
    cap_add: [NET_ADMIN, SYS_ADMIN, SYS_PTRACE, DAC_READ_SEARCH, NET_RAW, KILL, SYS_NICE]
    security_opt: [apparmor=unconfined]
    volumes:
      # With these records, the next agent removes what a killed one has left.
      - /run/raftq:/run/raftq
      # For `cpu` and `memory`.
      - /sys/fs/cgroup:/sys/fs/cgroup
    restart: unless-stopped
  server:
    profiles: [server]
    image: nats:2
    command: [--config=/run/secrets/nats.conf, "--addr=${SERVER:?}"]
    secrets: [nats.conf]
    network_mode: host
    restart: unless-stopped
secrets:
  key: { file: keys/key }
  controller.pub: { file: keys/controller.pub }
  nats.conf: { file: keys/nats.conf }
