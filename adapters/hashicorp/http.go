package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/hashicorp/raft"
)

// enqueue is how long a call may wait until the leader adds it to its log.
const enqueue = 2 * time.Second

type server struct {
	raft  *raft.Raft
	keys  *store
	own   node
	nodes []node
}

// change is a call about the cluster itself.
type change struct {
	Do   string `json:"do"`
	Name string `json:"name"`
	Peer string `json:"peer"`
}

func (s *server) routes() http.Handler {
	routes := http.NewServeMux()
	routes.HandleFunc("/status", s.status)
	routes.HandleFunc("/members", s.members)
	routes.HandleFunc("/call", s.call)
	routes.HandleFunc("/admin", s.admin)
	return routes
}

func (s *server) status(w http.ResponseWriter, _ *http.Request) {
	var leader interface{}
	for _, n := range s.nodes {
		if n.Peer == string(s.raft.Leader()) {
			leader = n.Name
		}
	}
	say(w, http.StatusOK, map[string]interface{}{
		"name":   s.own.Name,
		"leads":  s.raft.State() == raft.Leader,
		"leader": leader,
		"term":   s.raft.Stats()["term"],
	})
}

func (s *server) members(w http.ResponseWriter, _ *http.Request) {
	future := s.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		fail(w, err)
		return
	}
	members, learners := []node{}, []string{}
	for _, member := range future.Configuration().Servers {
		if member.Suffrage != raft.Voter {
			learners = append(learners, string(member.ID))
		}
		for _, n := range s.nodes {
			if n.Name == string(member.ID) {
				members = append(members, n)
			}
		}
	}
	say(w, http.StatusOK, map[string]interface{}{"members": members, "learners": learners})
}

func (s *server) call(w http.ResponseWriter, q *http.Request) {
	var c call
	if err := json.NewDecoder(q.Body).Decode(&c); err != nil {
		refuse(w, err)
		return
	}
	stale := q.URL.Query().Get("stale") != ""
	switch c.Do {
	case "read", "list":
		// The leader's keys then include everything committed before this barrier, and the committed
		// barrier proves that this node still led.
		if !stale {
			if err := s.raft.Barrier(enqueue).Error(); err != nil {
				fail(w, err)
				return
			}
		}
		if c.Do == "list" {
			say(w, http.StatusOK, s.keys.list(c.Key))
		} else {
			say(w, http.StatusOK, s.keys.read(c.Key))
		}
	case "write", "cas", "create", "remove":
		entry, err := json.Marshal(c)
		if err != nil {
			refuse(w, err)
			return
		}
		future := s.raft.Apply(entry, enqueue)
		if err := future.Error(); err != nil {
			fail(w, err)
			return
		}
		say(w, http.StatusOK, future.Response())
	default:
		refuse(w, fmt.Errorf("there is no call %q", c.Do))
	}
}

func (s *server) admin(w http.ResponseWriter, q *http.Request) {
	var c change
	if err := json.NewDecoder(q.Body).Decode(&c); err != nil {
		refuse(w, err)
		return
	}
	id, address := raft.ServerID(c.Name), raft.ServerAddress(c.Peer)
	var err error
	switch c.Do {
	case "add":
		err = s.raft.AddVoter(id, address, 0, enqueue).Error()
	case "add_learner":
		err = s.raft.AddNonvoter(id, address, 0, enqueue).Error()
	case "demote":
		err = s.raft.DemoteVoter(id, 0, enqueue).Error()
	case "remove":
		err = s.raft.RemoveServer(id, 0, enqueue).Error()
	case "transfer":
		// The library refuses to transfer leadership to the node that already has it.
		if c.Name != s.own.Name || s.raft.State() != raft.Leader {
			err = s.raft.LeadershipTransferToServer(id, address).Error()
		}
	case "compact":
		if err = s.raft.Snapshot().Error(); err == raft.ErrNothingNewToSnapshot {
			err = nil
		}
	default:
		refuse(w, fmt.Errorf("there is no admin call %q", c.Do))
		return
	}
	if err != nil {
		fail(w, err)
		return
	}
	say(w, http.StatusOK, answer{Done: true})
}

func say(w http.ResponseWriter, status int, body interface{}) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
}

// fail reports an error of Raft. With the errors listed here the call never entered a log; after
// any other it may still take effect.
func fail(w http.ResponseWriter, err error) {
	outcome := "unknown"
	switch err {
	case raft.ErrNotLeader, raft.ErrEnqueueTimeout, raft.ErrLeadershipTransferInProgress:
		outcome = "not done"
	}
	say(w, http.StatusServiceUnavailable, map[string]string{"error": err.Error(), "outcome": outcome})
}

func refuse(w http.ResponseWriter, err error) {
	say(w, http.StatusBadRequest, map[string]string{"error": err.Error(), "outcome": "not done"})
}
