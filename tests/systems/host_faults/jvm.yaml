about: one JVM that logs what it sees of its clocks and its disk
node:
  program: java
  args: ["-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "{{ folder }}/Ticks.java", "{{ node.data }}", "{{ node.ports.peer }}"]
  ports: { peer: 7000 }
  start_within: 60s
base: "http://{{ node.peer }}"
status: { get: /, leads: ok, leader: "'n1'", member: node.name, term: none }
