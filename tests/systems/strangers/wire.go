package main

import (
	"encoding/gob"
	"encoding/json"
	"net"
	"net/http"
	"net/rpc"
	"os"
	"time"
)

const timeout = 500 * time.Millisecond

// request is how a call is sent as JSON. Its response is a bare Reply.
type request struct {
	Type string
	Args json.RawMessage
}

// datagram is a response in UDP.
type datagram struct {
	Type string
	*Reply
}

// call makes a connection for each call. With `json`, the port also serves no clients.
func call(peer, method string, args any, reply *Reply) error {
	network := map[bool]string{true: "udp", false: "tcp"}[os.Args[1] == "udp"]
	conn, err := net.DialTimeout(network, peer, timeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	must(0, conn.SetDeadline(time.Now().Add(timeout)))
	if os.Args[1] != "rpc" {
		_, _ = conn.Write(must(json.Marshal(request{method, must(json.Marshal(args))})))
		return json.NewDecoder(conn).Decode(reply)
	}
	_, _ = conn.Write([]byte("CONNECT " + rpc.DefaultRPCPath + " HTTP/1.0\n\n"))
	if _, err := conn.Read(make([]byte, 100)); err != nil {
		return err
	}
	return rpc.NewClient(conn).Call("Raft."+method, args, reply)
}

func (q request) respond(r *Raft) *Reply {
	reply, vote, entries := &Reply{}, VoteArgs{}, AppendArgs{}
	if q.Type == "RequestVote" && json.Unmarshal(q.Args, &vote) == nil {
		_ = r.RequestVote(vote, reply)
	} else if json.Unmarshal(q.Args, &entries) == nil {
		_ = r.AppendEntries(entries, reply)
	}
	return reply
}

func serveDatagrams(r *Raft) {
	socket, bytes := must(net.ListenPacket("udp", own)), make([]byte, 1<<16)
	for {
		var q request
		if n, from, err := socket.ReadFrom(bytes); err == nil && json.Unmarshal(bytes[:n], &q) == nil {
			_, _ = socket.WriteTo(must(json.Marshal(datagram{q.Type + "Reply", q.respond(r)})), from)
		}
	}
}

func serve(r *Raft) {
	listener := must(net.Listen("tcp", own))
	for os.Args[1] == "json" {
		go func(conn net.Conn) {
			defer conn.Close()
			var q request
			if json.NewDecoder(conn).Decode(&q) == nil {
				_ = json.NewEncoder(conn).Encode(q.respond(r))
			}
		}(must(listener.Accept()))
	}
	if os.Args[1] == "udp" {
		go serveDatagrams(r)
	}
	gob.Register(map[string]any{})
	must(0, rpc.Register(r))
	rpc.HandleHTTP()
	http.Handle("/kv/", r)
	panic(http.Serve(listener, nil))
}
