package overlay_test

import (
	"crypto/ed25519"
	"fmt"
	"log"

	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/protocols"
)

// Alice and Carol have no connection to each other, so Bob forwards the frame.
func Example() {
	members := []overlay.Member{{ID: "alice"}, {ID: "bob"}, {ID: "carol"}}
	var keys []ed25519.PrivateKey
	for i := range members {
		public, key, err := ed25519.GenerateKey(nil)
		if err != nil {
			log.Fatal(err)
		}
		members[i].Identity = [32]byte(public)
		keys = append(keys, key)
	}

	machines := make(map[protocols.NodeID]*overlay.Machine)
	for i, member := range members {
		// A real node persists the records in the effects of Restore before it sends a frame.
		m, _, err := overlay.Restore(overlay.Config{
			Members: members,
			Self:    member.ID,
			Sign:    func(preimage []byte) [64]byte { return overlay.Sign(keys[i], preimage) },
		}, nil)
		if err != nil {
			log.Fatal(err)
		}
		machines[member.ID] = m
	}

	var handle func(self protocols.NodeID, effects overlay.Effects)
	handle = func(self protocols.NodeID, effects overlay.Effects) {
		for _, event := range effects.Out {
			if d, ok := event.(overlay.Delivered); ok {
				fmt.Printf("%s received %q from %s\n", self, d.Body, d.From)
			}
		}
		for _, frame := range effects.Send {
			handle(frame.To, machines[frame.To].Step(0, self, frame.Body))
		}
	}
	for _, end := range []protocols.NodeID{"alice", "carol"} {
		handle(end, machines[end].Link(0, "bob", true, 0))
		handle("bob", machines["bob"].Link(0, end, true, 0))
	}
	for _, member := range members {
		handle(member.ID, machines[member.ID].Tick(0)) // floods the member's link state
	}

	route, _ := machines["alice"].Route("carol")
	fmt.Println("forwarders:", route.Hops)
	handle("alice", machines["alice"].Originate(0, "carol", []byte("hello"), 0))
	// Output:
	// forwarders: [bob]
	// carol received "hello" from alice
}
