// A key-value server on hashicorp/raft, for the adapter next to this file. Only the leader answers;
// other nodes refuse a call, and clients try the next node.
//
//	GET  /status       {"name": "n1", "leads": true, "leader": "n1", "term": "2"}
//	GET  /members      {"members": [{"name": "n1", "peer": "...", "client": "..."}]}
//	POST /call         {"do": "cas", "key": "k", "from": "a", "value": "b"} -> {"done": true}
//	POST /admin        {"do": "add", "name": "n4", "peer": "10.77.0.4:8300"} -> {"done": true}
//
// `do` of a call is read, write, cas, create, remove or list; of an admin call add, remove,
// transfer or compact. A failed call is answered with 503 and {"error": "...", "outcome": "..."},
// where the outcome is "not done" or "unknown".
package main

import (
	"encoding/json"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// node is one member of the cluster, or one that may become a member.
type node struct {
	Name   string `json:"name"`
	Peer   string `json:"peer"`
	Client string `json:"client"`
}

func main() {
	name := flag.String("name", "", "this node's `name`")
	data := flag.String("data", "", "the `folder` for its log and snapshots")
	all := flag.String("nodes", "", "every node that may be a member: `NAME/PEER/CLIENT,...`")
	join := flag.Bool("join", false, "wait to be added to a running cluster")
	trace := flag.Bool("trace", false, "print each entry that is applied")
	every := flag.Uint64("snapshot-every", 8192, "take a snapshot after so many `entries`")
	config := raft.DefaultConfig()
	flag.DurationVar(&config.HeartbeatTimeout, "heartbeat", config.HeartbeatTimeout,
		"without a heartbeat for so long a follower starts an election")
	flag.DurationVar(&config.ElectionTimeout, "election", config.ElectionTimeout,
		"without a majority for so long a candidate starts the next election")
	flag.DurationVar(&config.LeaderLeaseTimeout, "lease", config.LeaderLeaseTimeout,
		"without answers of a majority for so long a leader steps down")
	cached := flag.Int("log-cache", 0, "keep so many of the last `entries` in memory")
	var changes []string
	flag.Func("config", "fields of raft.Config, in `JSON`", func(text string) error {
		changes = append(changes, text)
		return nil
	})
	flag.Parse()

	config.LocalID = raft.ServerID(*name)
	config.LogLevel = "INFO"
	config.SnapshotThreshold = *every
	config.SnapshotInterval = 500 * time.Millisecond
	// A follower that is further behind than this gets a snapshot.
	config.TrailingLogs = *every / 8
	for _, text := range changes {
		fields := json.NewDecoder(strings.NewReader(text))
		fields.DisallowUnknownFields()
		must(fields.Decode(config))
	}

	nodes := parse(*all)
	var own node
	var members raft.Configuration
	for _, n := range nodes {
		if n.Name == *name {
			own = n
		}
		members.Servers = append(members.Servers,
			raft.Server{ID: raft.ServerID(n.Name), Address: raft.ServerAddress(n.Peer)})
	}
	if own.Name == "" {
		log.Fatalf("-name %q is none of -nodes %q", *name, *all)
	}

	must(os.MkdirAll(*data, 0o755))
	disk, err := newBoltStore(filepath.Join(*data, "raft.db"))
	must(err)
	snapshots, err := raft.NewFileSnapshotStore(*data, 2, os.Stderr)
	must(err)
	// Bolt does not sync the name of a new database, nor MkdirAll that of its directory.
	for _, path := range []string{*data, filepath.Dir(*data)} {
		directory, err := os.Open(path)
		must(err)
		must(directory.Sync())
		must(directory.Close())
	}
	address, err := net.ResolveTCPAddr("tcp", own.Peer)
	must(err)
	transport, err := raft.NewTCPTransport(own.Peer, address, 3, 2*time.Second, os.Stderr)
	must(err)
	var entries raft.LogStore = disk
	if *cached > 0 {
		entries, err = raft.NewLogCache(*cached, disk)
		must(err)
	}
	keys := &store{keys: map[string]string{}, trace: *trace}
	started, err := raft.HasExistingState(disk, disk, snapshots)
	must(err)
	if !started && !*join {
		// Before the node runs: once a peer has given it a term, this fails.
		must(raft.BootstrapCluster(config, disk, disk, snapshots, transport, members))
	}
	r, err := raft.NewRaft(config, keys, entries, disk, snapshots, transport)
	must(err)

	s := &server{raft: r, keys: keys, own: own, nodes: nodes}
	log.Fatal(http.ListenAndServe(own.Client, s.routes()))
}

func parse(text string) []node {
	var nodes []node
	for _, one := range strings.Split(text, ",") {
		parts := strings.Split(one, "/")
		if len(parts) != 3 {
			log.Fatalf("-nodes: %q is not NAME/PEER/CLIENT", one)
		}
		nodes = append(nodes, node{parts[0], parts[1], parts[2]})
	}
	return nodes
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
