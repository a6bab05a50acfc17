package p2p_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// Two members connect on the loopback interface, and Bob sends a frame to Alice. Alice is also Bob's seed node.
func Example() {
	var keys []crypto.PrivKey
	var members []peer.ID
	for range 2 {
		key, _, err := crypto.GenerateEd25519Key(rand.Reader)
		if err != nil {
			log.Fatal(err)
		}
		id, err := peer.IDFromPrivateKey(key)
		if err != nil {
			log.Fatal(err)
		}
		keys = append(keys, key)
		members = append(members, id)
	}

	start := func(key crypto.PrivKey, seeds []string) *p2p.Host {
		host, err := p2p.New(context.Background(), p2p.Config{
			Identity:      key,
			Members:       members,
			AllowLoopback: true,
			Peering:       p2p.Peering{Seeds: seeds, Listen: []string{"/ip4/127.0.0.1/tcp/0"}},
		})
		if err != nil {
			log.Fatal(err)
		}
		return host
	}
	alice := start(keys[0], nil)
	defer alice.Close()
	bob := start(keys[1], alice.Addrs())
	defer bob.Close()

	// Send drops frames for a member that is not up, so Bob waits for PeerUp.
	go func() {
		for event := range bob.Events() {
			if up, ok := event.(p2p.PeerUp); ok {
				bob.Send(up.ID, protocols.Echo, []byte("hello"))
			}
		}
	}()
	for event := range alice.Events() {
		if frame, ok := event.(p2p.Frame); ok {
			fmt.Printf("received %q on %s\n", frame.Body, frame.Protocol)
			break
		}
	}
	// Output: received "hello" on echo/1
}
