// A small key-value store on Raft, without a status request. Peers and clients share one port.
//
//	server rpc|udp|json DIRECTORY OWN_ADDRESS PEER_ADDRESS...
//
// With BUG=append in the environment, a leader sends each follower other entries.
package main

import (
	"encoding/json"
	"math/rand"
	"net/http"
	"os"
	"sync"
	"time"
)

// Entry has an interface, so that gob defines types in the middle of a value.
type Entry struct {
	Term    int
	Command any
}

type VoteArgs struct{ Term, LastLogIndex, LastLogTerm int }

type AppendArgs struct {
	Term, PrevLogIndex, PrevLogTerm, LeaderCommit int
	Entries                                       []Entry
}

type Reply struct {
	Term    int
	Success bool
}

// Raft stores its exported fields.
type Raft struct {
	Term, VotedIn int
	Log           []Entry
	mu            sync.Mutex
	leads         bool
	commit        int
	match         map[string]int
	deadline      time.Time
}

var file, own, peers = os.Args[2] + "/state", os.Args[3], os.Args[4:]

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (r *Raft) save() {
	must(0, os.WriteFile(file+".new", must(json.Marshal(r)), 0o600))
	must(0, os.Rename(file+".new", file))
}

func (r *Raft) wait() {
	r.deadline = time.Now().Add(time.Duration(600+rand.Intn(600)) * time.Millisecond)
}

// see adopts a later term, and returns whether this one is the current term.
func (r *Raft) see(term int) bool {
	if term > r.Term {
		r.Term, r.leads = term, false
		r.save()
	}
	return term == r.Term
}

func (r *Raft) RequestVote(args VoteArgs, reply *Reply) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.Log[len(r.Log)-1].Term
	current := args.LastLogTerm > last || args.LastLogTerm == last && args.LastLogIndex >= len(r.Log)-1
	if reply.Success = r.see(args.Term) && r.VotedIn < r.Term && current; reply.Success {
		r.VotedIn = r.Term
		r.save()
		r.wait()
	}
	reply.Term = r.Term
	return nil
}

func (r *Raft) AppendEntries(args AppendArgs, reply *Reply) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.see(args.Term) {
		r.wait()
		reply.Success = args.PrevLogIndex < len(r.Log) && r.Log[args.PrevLogIndex].Term == args.PrevLogTerm
	}
	for i := 0; reply.Success && i < len(args.Entries); i++ {
		if at := args.PrevLogIndex + 1 + i; at == len(r.Log) || r.Log[at].Term != args.Entries[i].Term {
			r.Log = append(r.Log[:at:at], args.Entries[i:]...)
			r.save()
		}
	}
	reply.Term = r.Term
	return nil
}

// ask is called with the lock, and returns false without a response in the same term.
func (r *Raft) ask(peer, method string, args any, reply *Reply) bool {
	term := r.Term
	r.mu.Unlock()
	err := call(peer, method, args, reply)
	r.mu.Lock()
	return err == nil && r.see(reply.Term) && r.Term == term
}

func (r *Raft) stand() {
	r.Term++
	r.VotedIn = r.Term
	r.save()
	r.wait()
	votes, args := 0, VoteArgs{r.Term, len(r.Log) - 1, r.Log[len(r.Log)-1].Term}
	for _, peer := range peers {
		go func(peer string) {
			r.mu.Lock()
			defer r.mu.Unlock()
			var reply Reply
			if !r.ask(peer, "RequestVote", args, &reply) || !reply.Success || r.Term != args.Term {
				return
			}
			if votes++; votes == len(peers)/2 {
				r.leads, r.match = true, map[string]int{}
				for _, follower := range peers {
					go r.replicate(follower, r.Term)
				}
			}
		}(peer)
	}
}

func (r *Raft) sleep(ms time.Duration) {
	r.mu.Unlock()
	time.Sleep(ms * time.Millisecond)
	r.mu.Lock()
}

func (r *Raft) replicate(peer string, term int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for next := len(r.Log); r.leads && r.Term == term; r.sleep(30) {
		entries := append([]Entry{}, r.Log[next:]...)
		if len(entries) > 50 {
			entries = entries[:50]
		}
		if os.Getenv("BUG") == "append" && len(entries) > 0 {
			entries[0].Command = map[string]any{"for": peer}
		}
		args, reply := AppendArgs{term, next - 1, r.Log[next-1].Term, r.commit, entries}, Reply{}
		if !r.ask(peer, "AppendEntries", args, &reply) {
			continue
		} else if !reply.Success {
			next = (next + 1) / 2
			continue
		}
		next += len(entries)
		r.match[peer] = next - 1
		copies := 0
		for _, index := range r.match {
			if index >= next-1 {
				copies++
			}
		}
		if copies >= len(peers)/2 && r.Log[next-1].Term == term && next-1 > r.commit {
			r.commit = next - 1
		}
	}
}

// ServeHTTP passes reads and writes through the log.
func (r *Raft) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	key, command := request.URL.Path, map[string]any{}
	if request.Method == http.MethodPut && json.NewDecoder(request.Body).Decode(&command) == nil {
		command["key"] = key
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.leads {
		w.Header().Set("X-Role", "follower")
		http.Error(w, "not the leader", http.StatusBadRequest)
		return
	}
	term, index := r.Term, len(r.Log)
	r.Log = append(r.Log, Entry{term, command})
	for r.save(); r.Term != term || r.commit < index; r.sleep(10) {
		if r.Term != term || request.Context().Err() != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
	}
	for ; index > 0; index-- {
		if last := r.Log[index].Command.(map[string]any); last["key"] == key {
			_ = json.NewEncoder(w).Encode(last)
			return
		}
	}
	w.WriteHeader(http.StatusNotFound)
}

func main() {
	rand.Seed(time.Now().UnixNano())
	r := &Raft{Log: []Entry{{}}}
	if stored, err := os.ReadFile(file); err == nil {
		must(0, json.Unmarshal(stored, r))
	}
	r.mu.Lock()
	go serve(r)
	for r.wait(); ; r.sleep(20) {
		if r.leads {
			r.wait()
		} else if time.Now().After(r.deadline) {
			r.stand()
		}
	}
}
