// Replicated registers on hashicorp/raft with BoltDB. Usage: server ADDRESS NODES
//
// The protocol and the log lines are described in ../README.md.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"math/rand"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb"
)

const (
	clientPort = ":8000"
	raftPort   = ":7000"
	timeout    = time.Second
)

type response struct {
	status int
	text   string // the body, or the location of a redirect
}

// state is the replicated state, and the content of a snapshot.
type state struct {
	Applied uint64
	Digest  uint32
	Values  map[string]string
}

// registers implements raft.FSM.
type registers struct {
	mutex   sync.Mutex
	state   state
	changed chan struct{} // closed and replaced when the state changes
}

func (r *registers) Apply(entry *raft.Log) interface{} {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	defer r.notify()
	r.state.Applied = entry.Index
	r.state.Digest = crc32.Update(r.state.Digest, crc32.IEEETable, entry.Data)
	log.Printf("commit %d has term %d\napplied %[1]d digest %[3]x", entry.Index, entry.Term, r.state.Digest)
	switch words := strings.Split(string(entry.Data), "/")[1:]; words[0] {
	case "write":
		r.state.Values[words[1]] = words[2]
	case "cas":
		if old, exists := r.state.Values[words[1]]; old != words[2] && (exists || words[2] != "null") {
			return http.StatusConflict
		}
		r.state.Values[words[1]] = words[3]
	}
	return http.StatusOK
}

func (r *registers) Snapshot() (raft.FSMSnapshot, error) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	encoded, err := json.Marshal(r.state)
	return snapshot(encoded), err
}

func (r *registers) Restore(source io.ReadCloser) error {
	var restored state
	if err := json.NewDecoder(source).Decode(&restored); err != nil {
		return err
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.state = restored
	r.notify()
	return nil
}

func (r *registers) notify() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// read waits until this node has applied the entry at index.
func (r *registers) read(key string, index uint64) response {
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()
	for {
		r.mutex.Lock()
		value, exists := r.state.Values[key]
		applied, changed := r.state.Applied, r.changed
		r.mutex.Unlock()
		if applied >= index && exists {
			return response{http.StatusOK, value}
		} else if applied >= index {
			return response{status: http.StatusNotFound}
		}
		select {
		case <-changed:
		case <-deadline.C:
			return response{status: http.StatusConflict}
		}
	}
}

type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	_, err := sink.Write(s)
	return err // The library closes or cancels the sink.
}

func (snapshot) Release() {}

// server serves clients. It is also the library's raft.StableStore, in order to see each change of the term.
type server struct {
	raft.StableStore
	address   string
	nodes     []string
	registers registers
	raft      atomic.Pointer[raft.Raft]
	term      atomic.Uint64
	logMutex  sync.Mutex
}

func (s *server) SetUint64(key []byte, value uint64) error {
	err := s.StableStore.SetUint64(key, value)
	if err == nil && string(key) == "CurrentTerm" {
		s.term.Store(value)
		s.logRole()
	}
	return err
}

func (s *server) logRole() {
	s.logMutex.Lock()
	defer s.logMutex.Unlock()
	// The term is read first, because a leader steps down before it adopts a higher term.
	term, role := s.term.Load(), raft.Follower
	if node := s.raft.Load(); node != nil {
		role = node.State()
	}
	if term == s.term.Load() { // Otherwise the change of the term logs its own line.
		log.Printf("became %s in term %d", strings.ToLower(role.String()), term)
	}
}

func (s *server) handle(path string) response {
	node, words := s.raft.Load(), strings.Split(path, "/")[1:]
	leader := strings.TrimSuffix(string(node.Leader()), raftPort)
	switch fmt.Sprint(words[0], "/", len(words)-1) {
	case "read/1":
		return s.handle(path + "/" + s.address)
	case "read/2", "write/2", "cas/3":
		return s.propose(leader, path, words)
	case "local/2":
		if index, err := strconv.ParseUint(words[2], 10, 64); err == nil {
			return s.registers.read(words[1], index)
		}
	case "add/1":
		if leader == words[1] { // An earlier attempt added the node, and it has been elected since.
			return response{status: http.StatusOK}
		}
		return outcome(node.AddVoter(raft.ServerID(words[1]), raft.ServerAddress(words[1]+raftPort), 0, timeout))
	case "remove/1":
		return outcome(node.RemoveServer(raft.ServerID(words[1]), 0, timeout))
	case "transfer/0":
		go s.transfer(leader)
		return response{status: http.StatusOK}
	case "transfer/1":
		if index, err := strconv.Atoi(words[1]); err == nil && index >= 0 && index < len(s.nodes) {
			go s.transferTo(s.nodes[index])
			return response{status: http.StatusOK}
		}
	}
	return response{status: http.StatusBadRequest}
}

func (s *server) propose(leader, path string, words []string) response {
	if leader == "" {
		return response{status: http.StatusConflict}
	} else if leader != s.address {
		return redirect(leader, path)
	}
	future := s.raft.Load().Apply([]byte(path), timeout)
	switch {
	case future.Error() != nil:
		return outcome(future)
	case words[0] != "read":
		return response{status: future.Response().(int)}
	case words[2] == s.address:
		return s.registers.read(words[1], future.Index())
	}
	return redirect(words[2], fmt.Sprintf("/local/%s/%d", words[1], future.Index()))
}

// transfer asks the leader to hand over to a random peer. It may fail, for example if there is no leader.
func (s *server) transfer(leader string) {
	if leader == s.address {
		peer := leader
		for peer == leader {
			peer = s.nodes[rand.Intn(len(s.nodes))]
		}
		s.transferTo(peer)
	} else if leader != "" {
		if connection, err := net.DialTimeout("tcp", leader+clientPort, timeout); err == nil {
			fmt.Fprint(connection, "POST /transfer HTTP/1.1\r\n\r\n")
			connection.Close()
		}
	}
}

func (s *server) transferTo(peer string) {
	s.raft.Load().LeadershipTransferToServer(raft.ServerID(peer), raft.ServerAddress(peer+raftPort))
}

func outcome(future raft.Future) response {
	if err := future.Error(); err != nil {
		return response{http.StatusInternalServerError, err.Error()}
	}
	return response{status: http.StatusOK}
}

func redirect(address, path string) response {
	return response{http.StatusTemporaryRedirect, "http://" + address + clientPort + path}
}

// serve needs fewer system calls per request than an http.Server.
func (s *server) serve(connection net.Conn) {
	defer connection.Close()
	for reader := bufio.NewReader(connection); ; {
		request, err := http.ReadRequest(reader)
		if err != nil {
			return
		}
		reply, header := s.handle(request.URL.Path), ""
		if reply.status == http.StatusTemporaryRedirect {
			header, reply.text = "Location: "+reply.text+"\r\n", ""
		}
		fmt.Fprintf(connection, "HTTP/1.1 %d \r\n%sContent-Length: %d\r\n\r\n%s", reply.status, header, len(reply.text), reply.text)
	}
}

// openStore creates the database atomically, because BoltDB cannot open a file whose creation was interrupted.
func openStore() *boltdb.BoltStore {
	if _, err := os.Stat("raft.db"); errors.Is(err, os.ErrNotExist) {
		check(os.RemoveAll("new.db"))
		check(must(boltdb.NewBoltStore("new.db")).Close())
		check(os.Rename("new.db", "raft.db"))
	}
	// A killed process may have left changes that are not durable yet.
	for _, path := range []string{"raft.db", "."} {
		file := must(os.Open(path))
		check(file.Sync())
		check(file.Close())
	}
	return must(boltdb.NewBoltStore("raft.db"))
}

func main() {
	log.SetFlags(0)
	rand.Seed(time.Now().UnixNano())
	store := openStore()
	s := &server{StableStore: store, address: os.Args[1], nodes: strings.Split(os.Args[2], ",")}
	s.registers.state.Values, s.registers.changed = map[string]string{}, make(chan struct{})

	config := raft.DefaultConfig()
	config.LocalID, config.LogLevel, config.ShutdownOnRemove = raft.ServerID(s.address), "INFO", false
	config.HeartbeatTimeout = 400 * time.Millisecond
	config.ElectionTimeout, config.LeaderLeaseTimeout = config.HeartbeatTimeout, config.HeartbeatTimeout
	config.CommitTimeout, config.SnapshotInterval = 100*time.Millisecond, 250*time.Millisecond
	config.SnapshotThreshold = must(strconv.ParseUint(os.Getenv("SNAPSHOT"), 10, 64))
	config.TrailingLogs = must(strconv.ParseUint(os.Getenv("TRAILING"), 10, 64))
	snapshots := must(raft.NewFileSnapshotStore(".", 2, os.Stderr))
	transport := must(raft.NewTCPTransport(s.address+raftPort, nil, 3, timeout, os.Stderr))

	if os.Getenv("JOIN") == "" && !must(raft.HasExistingState(store, store, snapshots)) {
		var members raft.Configuration
		for _, node := range s.nodes {
			members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(node), Address: raft.ServerAddress(node + raftPort)})
		}
		check(raft.BootstrapCluster(config, store, store, snapshots, transport, members))
	}
	node := must(raft.NewRaft(config, &s.registers, store, s, snapshots, transport))
	s.raft.Store(node)
	// The library calls a filter synchronously, whereas a channel would deliver the change late.
	node.RegisterObserver(raft.NewObserver(nil, false, func(observation *raft.Observation) bool {
		if _, isRole := observation.Data.(raft.RaftState); isRole {
			s.logRole()
		}
		return false
	}))

	listener := must(net.Listen("tcp", s.address+clientPort))
	for {
		go s.serve(must(listener.Accept()))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
