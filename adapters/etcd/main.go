// The unmodified etcd server, in the release that a go.mod in a directory next to this file names.
// `raftq get etcd:v3.7` builds it.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	etcdmain.Main(os.Args)
}
