package acked_test

import (
	"fmt"
	"log"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

// A message is delivered once, although the network loses all frames of the first second and then duplicates every
// frame.
func Example() {
	ids := []protocols.NodeID{"alice", "bob"}
	var machines [2]*acked.Machine
	for i, id := range ids {
		// A real node draws a random incarnation at each start.
		m, err := acked.New(acked.Config{Self: id, Peers: []protocols.NodeID{ids[1-i]}, Incarnation: uint64(i + 1)})
		if err != nil {
			log.Fatal(err)
		}
		m.PeerUp(0, ids[1-i])
		machines[i] = m
	}
	machines[0].Send(0, "bob", protocols.Echo, []byte("hello"))

	for now := protocols.Time(0); now < 5000; now += 100 {
		for i, sender := range machines {
			frames := sender.Tick(now).Send
			if now < 1000 {
				continue
			}
			for _, frame := range append(frames, frames...) {
				for _, event := range machines[1-i].Step(now, ids[i], frame.Protocol, frame.Body).Out {
					if r, ok := event.(acked.Received); ok {
						fmt.Printf("%s received %q from %s\n", ids[1-i], r.Body, r.From)
					}
				}
			}
		}
	}
	// Output: bob received "hello" from alice
}
