package sealed_test

import (
	"crypto/rand"
	"fmt"
	"log"

	"github.com/frostfed/frostfed/internal/protocols/sealed"
	"github.com/frostfed/frostfed/protocols"
)

// The first message to a peer starts a handshake, and is sent when the handshake is complete.
func Example() {
	members := []sealed.Member{{ID: "alice"}, {ID: "bob"}}
	var secrets [2][32]byte
	for i := range members {
		rand.Read(secrets[i][:])
		members[i].Overlay = sealed.PublicKey(&secrets[i])
	}

	machines := make(map[protocols.NodeID]*sealed.Machine)
	for i, member := range members {
		m, _, err := sealed.New(sealed.Config{
			Members:     members,
			Self:        member.ID,
			Incarnation: 1,
			Rand:        rand.Reader,
			Secret:      func() [32]byte { return secrets[i] },
		})
		if err != nil {
			log.Fatal(err)
		}
		machines[member.ID] = m
	}

	var handle func(self protocols.NodeID, effects sealed.Effects)
	handle = func(self protocols.NodeID, effects sealed.Effects) {
		for _, event := range effects.Out {
			switch event := event.(type) {
			case sealed.Packet:
				fmt.Printf("%s sends %d bytes\n", self, len(event.Body))
				handle(event.To, machines[event.To].Step(0, self, event.Body))
			case sealed.Opened:
				fmt.Printf("%s received %q from %s\n", self, event.Body, event.From)
			}
		}
	}
	handle("alice", machines["alice"].Send(0, "bob", []byte("hello"), 0))
	// Output:
	// alice sends 69 bytes
	// bob sends 57 bytes
	// alice sends 285 bytes
	// bob received "hello" from alice
}
