# pcap: etcd34-3-election-after-SIGKILL-leader
cluster:
  protocol: etcd
  nodes: { n1: "10.77.0.1:2380", n2: "10.77.0.2:2380", n3: "10.77.0.3:2380" }
rules:
  - { name: late votes, where: { message: vote_answer }, do: { delay: 40ms } }
  - name: a new leader is slow
    on: leader_elected
    from: leader
    for: 1s..2s
    do: { delay: { by: 3ms, jitter: 1ms } }
  - { name: whoever leads, from: { leader: current }, where: { message: heartbeat, every_nth: 10 }, do: reset }
