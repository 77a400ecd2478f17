cluster: { adapter: embedded }
load: { workload: register, clients: 1 }
lasts: 1s
rules: []
