# How raftq starts your Raft, and how a client writes and reads. Change what differs, and then:
#
#   raftq adapter check THIS_FILE
#   raftq hunt THIS_FILE

# Started once for each node, in the foreground. `node.peer` and `node.client` are ADDRESS:PORT;
# there are also `node.name`, `node.address` and `node.ports.peer`. `nodes` are `peers` and `node`.
node:
  program: ./kvd
  args: ["--id={{ node.index }}", "--dir={{ node.data }}", "--raft={{ node.peer }}", "--api={{ node.client }}",
         "--peers={{ peers | map(attribute='peer') | join(',') }}"]
  ports: { peer: 7000, client: 8000 }      # without `client`, one port serves both
  # first_starts_alone: true               # if the others can join only when the first node leads

# A read from a node's own data has the promise `stale`. A response that matches no entry of `answers`
# is unknown. `not done` means that a write will never take effect. Without operations, raftq tests elections.
# If requests need a unique ID, use {{ request_id }} or {{ request_number }}.
