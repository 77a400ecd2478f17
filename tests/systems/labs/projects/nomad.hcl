data_dir             = "/data"
disable_update_check = true
client { enabled = false }
consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}
server {
  enabled          = true
  bootstrap_expect = 3
  server_join {
    retry_join     = ["net1", "net2", "net3"]
    retry_interval = "1s"
  }
}
