// The set of threads.py in Go, with a goroutine for each message.
package main

import (
	"encoding/json"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"
)

type message struct {
	Src  string `json:"src"`
	Dest string `json:"dest"`
	Body body   `json:"body"`
}

type body struct {
	Type      string   `json:"type"`
	MsgID     *int     `json:"msg_id,omitzero"`
	InReplyTo *int     `json:"in_reply_to,omitzero"`
	NodeIDs   []string `json:"node_ids,omitzero"`
	Element   int      `json:"element,omitzero"`
	Elements  []int    `json:"elements,omitzero"`
	Value     []int    `json:"value,omitzero"`
	Count     int      `json:"count,omitzero"`
}

var (
	// The lock guards the variables below.
	lock         sync.Mutex
	elements     = []int{}
	acknowledged = map[string]int{}
	output       = json.NewEncoder(os.Stdout)
)

func send(source, destination string, content body) {
	if err := output.Encode(message{source, destination, content}); err != nil {
		log.Fatal(err)
	}
}

func add(news ...int) {
	for _, element := range news {
		if !slices.Contains(elements, element) {
			elements = append(elements, element)
		}
	}
}

func gossip(node string, peers []string) {
	for len(peers) > 0 {
		time.Sleep(50*time.Millisecond + rand.N(100*time.Millisecond))
		peer := peers[rand.N(len(peers))]
		lock.Lock()
		if news := elements[acknowledged[peer]:]; len(news) > 0 {
			send(node, peer, body{Type: "gossip", Elements: news, Count: len(elements)})
		}
		lock.Unlock()
	}
}

func handle(node, sender string, request body) {
	lock.Lock()
	defer lock.Unlock()
	reply := body{Type: request.Type + "_ok", InReplyTo: request.MsgID}
	switch request.Type {
	case "init":
		go gossip(node, slices.DeleteFunc(request.NodeIDs, func(id string) bool { return id == node }))
	case "add":
		add(request.Element)
	case "read":
		reply.Value = elements
	case "gossip":
		add(request.Elements...)
		reply.Count = request.Count
	case "gossip_ok":
		acknowledged[sender] = max(acknowledged[sender], request.Count)
		return
	}
	send(node, sender, reply)
}

func main() {
	input := json.NewDecoder(os.Stdin)
	for {
		var next message
		if err := input.Decode(&next); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		go handle(next.Dest, next.Src, next.Body)
	}
}
