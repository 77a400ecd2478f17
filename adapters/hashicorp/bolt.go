package main

import raftboltdb "github.com/hashicorp/raft-boltdb"

// The store that Debian packages. The module in v1.7 has its successor instead.
var newBoltStore = raftboltdb.NewBoltStore
