// Three nodes of hashicorp/raft in the test's process, with the library's own transport.
package hashicorp

import (
	"errors"
	"io"
	"testing"
	"time"

	"example.org/raftq"
	"github.com/hashicorp/raft"
)

const timeout = 30 * time.Second

type machine struct{}

func (machine) Apply(*raft.Log) interface{}         { return nil }
func (machine) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("no snapshots") }
func (machine) Restore(io.ReadCloser) error         { return nil }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func until(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(timeout); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timeout: " + what)
		}
	}
}

type cluster map[string]*raft.Raft

// start attaches before the nodes connect, or after their first write.
func start(t *testing.T, isLate bool) (*raftq.Raftq, cluster) {
	nodes, peers, members := cluster{}, map[string]string{}, raft.Configuration{}
	for _, name := range []string{"a", "b", "c"} {
		transport, err := raft.NewTCPTransport("127.0.0.1:0", nil, 3, 2*time.Second, io.Discard)
		must(t, err)
		config, store := raft.DefaultConfig(), raft.NewInmemStore()
		config.LocalID, config.LogOutput = raft.ServerID(name), io.Discard
		snapshots := raft.NewInmemSnapshotStore()
		node, err := raft.NewRaft(config, machine{}, store, store, snapshots, transport)
		must(t, err)
		t.Cleanup(func() { _ = node.Shutdown().Error() })
		nodes[name], peers[name] = node, string(transport.LocalAddr())
		server := raft.Server{ID: config.LocalID, Address: transport.LocalAddr()}
		members.Servers = append(members.Servers, server)
	}
	begin := func() {
		must(t, nodes["a"].BootstrapCluster(members).Error())
		nodes.write(t, "")
	}
	if isLate {
		begin()
	}
	r := raftq.Attach(t, raftq.Cluster{Nodes: peers, Protocol: "hashicorp"})
	if !isLate {
		begin()
	}
	return r, nodes
}

// write commits an entry of several segments through any node but one, and returns its index.
func (nodes cluster) write(t *testing.T, except string) (index uint64) {
	until(t, "a write", func() bool {
		for name, node := range nodes {
			if name == except {
				continue
			}
			if entry := node.Apply(make([]byte, 100_000), time.Second); entry.Error() == nil {
				index = entry.Index()
				return true
			}
		}
		return false
	})
	return index
}

func failover(t *testing.T, isLate bool) {
	t.Parallel()
	r, nodes := start(t, isLate)
	old := r.Leader()
	cut := r.Isolate(old)
	if _, ok := r.WaitForLeader(old, timeout); !ok {
		t.Fatal("no other node was elected")
	}
	// The other two need new connections for this, while those of the old leader stay cut.
	index := nodes.write(t, old)
	if applied := nodes[old].AppliedIndex(); applied >= index {
		t.Fatalf("%s has applied %d, and the write has the index %d", old, applied, index)
	}
	cut.End()
	until(t, "the old leader has the write", func() bool { return nodes[old].AppliedIndex() >= index })
}

func TestAttachedFirst(t *testing.T) { failover(t, false) }
func TestAttachedLater(t *testing.T) { failover(t, true) }

func TestSkipped(t *testing.T) {
	raftq.Attach(t, raftq.Cluster{Nodes: map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.1:2"}})
	t.Skip("its nodes never start")
}

func TestPanics(t *testing.T) {
	r, _ := start(t, true)
	r.Isolate(r.Leader())
	panic("on purpose")
}
