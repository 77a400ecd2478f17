cluster: { adapter: embedded }
load: { workload: register, mix: { read: 1, write: 1 } }
rules: []
