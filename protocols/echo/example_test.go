package echo_test

import (
	"crypto/ed25519"
	"fmt"
	"log"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
)

// Alice broadcasts a payload to four members. The network is a queue, and the example doesn't store records. A real
// caller writes Effects.Persist to disk before it sends any message.
func Example() {
	members := []protocols.NodeID{"alice", "bob", "carol", "dave"}
	public := make(map[protocols.NodeID]ed25519.PublicKey)
	machines := make(map[protocols.NodeID]*echo.Machine)
	for _, id := range members {
		key, secret, err := ed25519.GenerateKey(nil)
		if err != nil {
			log.Fatal(err)
		}
		public[id] = key
		machines[id] = must(echo.New(echo.Config{
			Self:    id,
			Members: members,
			Sign:    func(b []byte) ([64]byte, error) { return [64]byte(ed25519.Sign(secret, b)), nil },
			Verify:  func(id protocols.NodeID, b, sig []byte) bool { return ed25519.Verify(public[id], b, sig) },
		}))
	}

	type step struct {
		member  protocols.NodeID
		effects echo.Effects
	}
	queue := []step{{"alice", must(machines["alice"].Broadcast(0, "greeting", []byte("hello")))}}
	for ; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		for _, d := range s.effects.Out {
			fmt.Printf("%s delivers %q\n", string(s.member), d.Payload)
		}
		for _, msg := range s.effects.Send {
			queue = append(queue, step{msg.To, machines[msg.To].Step(0, s.member, msg.Body)})
		}
	}
	// Unordered output:
	// alice delivers "hello"
	// bob delivers "hello"
	// carol delivers "hello"
	// dave delivers "hello"
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
