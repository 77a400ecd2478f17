package main

import raftboltdb "github.com/hashicorp/raft-boltdb/v2"

var newBoltStore = raftboltdb.NewBoltStore
