# Three servers and a client agent.
x-agent: &agent
  extends: { file: node.yml, service: node }
  entrypoint:
    - consul
    - agent
    - -data-dir=/data
    - -client=0.0.0.0
    - -retry-join=node1
    - -retry-join=node2
    - -retry-interval=1s
    - -hcl=performance { raft_multiplier = 1 }
    - -hcl=disable_update_check = true
    - -hcl=disable_anonymous_signature = true
services:
  node1: { <<: *agent, command: -server -bootstrap-expect=3 -node=east }
  node2: { <<: *agent, command: -server -bootstrap-expect=3 -node=west }
  node3: { <<: *agent, command: -server -bootstrap-expect=3 -node=north }
  agent: { <<: *agent, command: -node=agent }
