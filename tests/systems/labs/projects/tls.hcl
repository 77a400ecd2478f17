# For Consul: TLS between all agents, and for clients at a port of the user's choice.
data_dir            = "/data"
verify_incoming_rpc = true
verify_outgoing     = true
ca_file             = "/project/consul-agent-ca.pem"
cert_file           = "/project/dc1-server-consul-0.pem"
key_file            = "/project/dc1-server-consul-0-key.pem"
ports { https = 8943 }
