// Package raftq injects faults into a Raft cluster from tests that run under `raftq exec`.
//
//	r := raftq.Attach(t, raftq.Cluster{Nodes: nodes, Protocol: "etcd"})
//	old := r.Leader()
//	defer r.Isolate(old).End()
//	if _, ok := r.WaitForLeader(old, 30*time.Second); !ok {
//		t.Fatal("no other node was elected")
//	}
//
// A request that fails ends the test with Fatal, so call the methods from the test's goroutine.
package raftq

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"runtime/debug"
	"strings"
	"testing"
	"time"
)

// Cluster describes the nodes of a test.
type Cluster struct {
	// Nodes has the name of each node, and the address at which it listens for its peers.
	Nodes map[string]string
	// Protocol is the name or the description of the protocol by which messages are read.
	Protocol any
	// Adapter is the name or the absolute path of an adapter, whose protocol is the default.
	Adapter string
	// URLs has the address at which the adapter asks each node who leads.
	URLs map[string]string
	// More has other keys of a rule file's `cluster`.
	More Fields
}

// Fields are keys and values as in a rule file.
type Fields map[string]any

// Raftq controls one cluster.
type Raftq struct {
	// URL is the address of this cluster's HTTP API.
	URL string

	t          testing.TB
	exec, name string
	result     *Result
}

// Rule is a rule in force. It ends with End, with the test, or with this process.
type Rule struct {
	Name string `json:"rule"`
	// Event is the number of the latest event before the rule, for WaitForEvent.
	Event uint64

	raftq      *Raftq
	connection io.Closer
}

// EventKind is what an Event is about.
type EventKind string

// The kinds of events.
const (
	ElectionStarted EventKind = "election_started"
	LeaderElected   EventKind = "leader_elected"
	RuleStarted     EventKind = "rule_started"
	RuleEnded       EventKind = "rule_ended"
	FaultDone       EventKind = "fault_done"
	Violation       EventKind = "violation"
)

// Event is something that raftq has seen or done. Events are numbered by N, from 1.
type Event struct {
	N     uint64
	Kind  EventKind
	Rule  string
	What  string
	Nodes []string
}

// Verdict is what is known so far. Only a Result can say that the invariants hold.
type Verdict struct {
	// Verdict is "no violation", "violated" or "undecided".
	Verdict    string
	Violations []string
	Gaps       []string
}

// Result is the final verdict of a cluster.
type Result struct {
	// Verdict is "holds", "violated", "undecided" or "failed".
	Verdict string
	// Why has the violations, or why it is undecided.
	Why []string
	// Report is the path of the report, if there is one.
	Report string
}

func (r Result) String() string {
	lines := append([]string{"raftq: " + r.Verdict}, r.Why...)
	if r.Report != "" {
		lines = append(lines, "report: "+r.Report)
	}
	return strings.Join(lines, "\n  ")
}

// Attach attaches to a cluster until the test ends. The test fails unless Raft's invariants hold.
// If it fails, its log has the faults, the leaders and the path of the report.
func Attach(t testing.TB, cluster Cluster) *Raftq {
	t.Helper()
	r := &Raftq{t: t, exec: os.Getenv("RAFTQ_URL")}
	if r.exec == "" {
		t.Fatal("RAFTQ_URL is not set; run the tests as `raftq exec -- go test`")
	}
	body := Fields{"name": t.Name(), "nodes": cluster.Nodes}
	if cluster.Protocol != nil {
		body["protocol"] = cluster.Protocol
	}
	if cluster.Adapter != "" {
		body["adapter"] = cluster.Adapter
	}
	if cluster.URLs != nil {
		body["urls"] = cluster.URLs
	}
	for key, value := range cluster.More {
		body[key] = value
	}
	var attached struct{ Name, URL string }
	connection := r.must("POST", r.exec+"/v1/clusters?until=close", body, &attached)
	r.name, r.URL = attached.Name, attached.URL
	t.Cleanup(func() {
		t.Helper()
		defer connection.Close()
		outcome := outcomeOf(t)
		if r.result == nil {
			// A skipped test has claimed nothing, so it is not undecided.
			verdict := r.Detach().Verdict
			if verdict != "holds" && (verdict != "undecided" || outcome != "skipped") {
				t.Error(r.result)
			}
		}
		r.record(outcome)
	})
	return r
}

// outcomeOf is for a cleanup function. Those run before a panic marks its test as failed.
func outcomeOf(t testing.TB) string {
	switch {
	case t.Failed() || bytes.Contains(debug.Stack(), []byte("\npanic(")):
		return "failed"
	case t.Skipped():
		return "skipped"
	}
	return "passed"
}

// record sends the outcome of the test, and logs what has happened during a failed one.
func (r *Raftq) record(outcome string) {
	r.t.Helper()
	var seen struct {
		Events []string
		Report string
	}
	body := Fields{"test": r.t.Name(), "outcome": outcome}
	connection, err := send("POST", r.exec+"/v1/clusters/"+r.name, body, &seen)
	if err != nil {
		r.t.Logf("raftq: %v", err)
		return
	}
	connection.Close()
	if outcome == "failed" || r.t.Failed() {
		r.t.Logf("raftq:\n%s", strings.Join(append(seen.Events, "report: "+seen.Report), "\n"))
	}
}

// Detach ends all rules, and returns the final verdict. Judging that is then up to the caller.
func (r *Raftq) Detach() Result {
	r.t.Helper()
	var result Result
	r.must("DELETE", r.exec+"/v1/clusters/"+r.name, nil, &result).Close()
	r.result = &result
	return result
}

// Rule adds a rule with the keys of a rule file. It returns when the rule is in force.
func (r *Raftq) Rule(fields Fields) *Rule {
	r.t.Helper()
	rule := &Rule{raftq: r}
	rule.connection = r.must("POST", r.URL+"/v1/rules?until=close", fields, rule)
	r.t.Cleanup(rule.End)
	return rule
}

// End returns when the rule is no longer in force. It may be called again.
func (rule *Rule) End() {
	r, connection := rule.raftq, rule.connection
	r.t.Helper()
	if connection == nil {
		return
	}
	rule.connection = nil
	defer connection.Close()
	if r.result == nil {
		r.must("DELETE", r.URL+"/v1/rules/"+url.PathEscape(rule.Name), nil, &Fields{}).Close()
	}
}

// Isolate cuts these nodes off from all others.
func (r *Raftq) Isolate(nodes ...string) *Rule {
	r.t.Helper()
	return r.Rule(Fields{"between": []any{nodes, "rest"}, "do": "cut"})
}

// Partition cuts the links between two sets of nodes. One of them may be "clients".
func (r *Raftq) Partition(one, other []string) *Rule {
	r.t.Helper()
	return r.Rule(Fields{"between": []any{one, other}, "do": "cut"})
}

// Delay delays each packet from and to a node.
func (r *Raftq) Delay(node string, by time.Duration) *Rule {
	r.t.Helper()
	return r.Rule(Fields{"between": []any{node, "rest"}, "do": Fields{"delay": duration(by)}})
}

// Pause stops the process of a node until the rule ends.
func (r *Raftq) Pause(node string) *Rule {
	r.t.Helper()
	return r.Rule(Fields{"node": node, "do": "pause"})
}

// Leader waits until a node leads, and returns its name. The test fails after 30 seconds.
func (r *Raftq) Leader() string {
	r.t.Helper()
	name, ok := r.WaitForLeader("", 30*time.Second)
	if !ok {
		r.t.Fatal("raftq has seen no leader within 30 s")
	}
	return name
}

// WaitForLeader waits for a leader other than the given node, or for any leader if that is "".
func (r *Raftq) WaitForLeader(otherThan string, timeout time.Duration) (name string, ok bool) {
	r.t.Helper()
	target := r.URL + "/v1/leader?within=" + duration(timeout)
	if otherThan != "" {
		target += "&other_than=" + strings.ReplaceAll(url.QueryEscape(otherThan), "+", "%20")
	}
	var response struct{ Leader struct{ Node string } }
	r.must("GET", target, nil, &response).Close()
	return response.Leader.Node, response.Leader.Node != ""
}

// WaitForEvent waits for the first event of a kind whose number is greater than after.
func (r *Raftq) WaitForEvent(kind EventKind, after uint64, timeout time.Duration) (Event, bool) {
	r.t.Helper()
	query := fmt.Sprintf("kind=%s&after=%d&within=%s", kind, after, duration(timeout))
	var response struct{ Events []Event }
	r.must("GET", r.URL+"/v1/events?"+query, nil, &response).Close()
	if len(response.Events) == 0 {
		return Event{}, false
	}
	return response.Events[0], true
}

// Verdict returns what is known so far.
func (r *Raftq) Verdict() Verdict {
	r.t.Helper()
	var verdict Verdict
	r.must("GET", r.URL+"/v1/verdict", nil, &verdict).Close()
	return verdict
}

func duration(d time.Duration) string {
	return fmt.Sprintf("%dus", d.Microseconds())
}

func (r *Raftq) must(method, target string, body Fields, into any) io.Closer {
	r.t.Helper()
	connection, err := send(method, target, body, into)
	if err != nil {
		r.t.Fatalf("raftq: %v", err)
	}
	return connection
}

// It uses no proxy. It waits longer than raftq's own limit for any request.
var transport = &http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: 11 * time.Minute}

// send decodes the response, and leaves the connection open.
func send(method, target string, body Fields, into any) (io.Closer, error) {
	var encoded bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&encoded).Encode(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequest(method, target, &encoded)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		err = refusal(response)
	} else if err = json.NewDecoder(response.Body).Decode(into); err == nil {
		return response.Body, nil
	}
	response.Body.Close()
	return nil, err
}

func refusal(response *http.Response) error {
	var refused struct {
		Error, Text string
		WayOut      string `json:"way_out"`
	}
	if err := json.NewDecoder(response.Body).Decode(&refused); err != nil {
		return fmt.Errorf("%s: %w", response.Status, err)
	}
	if refused.Text != "" {
		return errors.New(refused.Text)
	}
	return fmt.Errorf("%s; %s", refused.Error, refused.WayOut)
}
