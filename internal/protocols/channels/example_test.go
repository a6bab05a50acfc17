package channels_test

import (
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"log"

	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/protocols"
)

// Alice sends Bob a message over a direct link. The link loses the first transmission, so Alice's machine resends it. A
// real driver writes Effects.Persist to disk before sending any frame.
func Example() {
	var roster []channels.Peer
	machines := make(map[protocols.NodeID]*channels.Machine)
	for range 2 {
		public, identity, err := ed25519.GenerateKey(nil)
		if err != nil {
			log.Fatal(err)
		}
		overlayKey, err := ecdh.X25519().GenerateKey(rand.Reader)
		if err != nil {
			log.Fatal(err)
		}
		id := protocols.IDOf(public)
		machines[id], _, err = channels.New(0, channels.Config{
			Self:          id,
			Federation:    [32]byte{1},
			Identity:      identity,
			OverlaySecret: func() [32]byte { return [32]byte(overlayKey.Bytes()) },
			Rand:          rand.Reader,
		}, nil)
		if err != nil {
			log.Fatal(err)
		}
		roster = append(roster, channels.Peer{ID: id, Overlay: [32]byte(overlayKey.PublicKey().Bytes())})
	}
	alice, bob := roster[0].ID, roster[1].ID

	var now protocols.Time
	var apply func(node protocols.NodeID, effects channels.Effects)
	apply = func(node protocols.NodeID, effects channels.Effects) {
		for _, event := range effects.Out {
			if received, ok := event.(channels.Received); ok {
				fmt.Printf("received %q\n", received.Body)
			}
		}
		for _, frame := range effects.Send {
			apply(frame.To, machines[frame.To].Step(now, node, frame.Protocol, frame.Body))
		}
	}
	runUntil := func(end protocols.Time) {
		for ; now < end; now += 100 { // simulated milliseconds
			apply(alice, machines[alice].Tick(now))
			apply(bob, machines[bob].Tick(now))
		}
	}
	apply(alice, machines[alice].SetRoster(now, roster))
	apply(bob, machines[bob].SetRoster(now, roster))
	apply(alice, machines[alice].LinkUp(now, bob))
	apply(bob, machines[bob].LinkUp(now, alice))
	runUntil(1000)

	apply(alice, machines[alice].Send(now, protocols.Envelope{To: bob, Protocol: protocols.Log, Body: []byte("hello")}))
	machines[alice].Tick(now) // The frames of this Tick are lost.
	runUntil(10_000)
	// Output: received "hello"
}
