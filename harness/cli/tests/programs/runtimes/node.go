// A Maelstrom broadcast node with a goroutine per message. See README.md.
package main

import (
	"encoding/json"
	"fmt"
	"hash/maphash"
	"math/rand"
	"os"
	"sync"
	"time"
)

type message struct {
	Src, Dest string
	Body      struct {
		Type     string
		ID       int      `json:"msg_id"`
		Nodes    []string `json:"node_ids"`
		Message  int
		Messages []int
	}
}

type object = map[string]any

type node struct {
	id      string
	nodes   []string
	journal *os.File
	seen    sync.Map
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func (n *node) send(dest string, body object) {
	check(json.NewEncoder(os.Stdout).Encode(object{"src": n.id, "dest": dest, "body": body}))
}

func (n *node) gossip(values []int) {
	for _, peer := range n.nodes {
		if peer != n.id {
			go n.send(peer, object{"type": "gossip", "messages": values})
		}
	}
}

// snapshot returns the values in map order, which the runtime randomizes.
func (n *node) snapshot() []int {
	values := []int{}
	n.seen.Range(func(value, _ any) bool {
		values = append(values, value.(int))
		return true
	})
	return values
}

func (n *node) handle(m message) {
	reply := object{"type": m.Body.Type + "_ok", "in_reply_to": m.Body.ID}
	switch m.Body.Type {
	case "gossip":
		for _, value := range m.Body.Messages {
			n.seen.Store(value, true)
		}
		return
	case "broadcast":
		_, err := fmt.Fprintln(n.journal, m.Body.Message)
		check(err)
		n.seen.Store(m.Body.Message, true)
		n.gossip([]int{m.Body.Message})
	case "read":
		reply["messages"] = n.snapshot()
	}
	n.send(m.Src, reply)
}

func (n *node) antiEntropy(random *rand.Rand) {
	for {
		time.Sleep(time.Duration(500+random.Intn(500)) * time.Millisecond)
		n.gossip(n.snapshot())
	}
}

func main() {
	journal, err := os.OpenFile("journal", os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o644)
	check(err)
	input := json.NewDecoder(os.Stdin)
	var first message
	check(input.Decode(&first))
	n := &node{id: first.Dest, nodes: first.Body.Nodes, journal: journal}
	for stored := json.NewDecoder(journal); stored.More(); {
		var value int
		check(stored.Decode(&value))
		n.seen.Store(value, true)
	}
	nonce := int64(new(maphash.Hash).Sum64())
	fmt.Fprintln(os.Stderr, "started at", time.Now().UnixNano(), "with nonce", nonce)
	n.handle(first)
	go n.antiEntropy(rand.New(rand.NewSource(nonce)))
	for input.More() {
		var m message
		check(input.Decode(&m))
		go n.handle(m)
	}
}
