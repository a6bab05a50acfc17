package lab

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/frostfed/frostfed/internal/protocols/sealed"
	"github.com/frostfed/frostfed/protocols"
)

// sealedNode runs internal/protocols/sealed. Its packets travel without the signed frames of package overlay, so the
// forwarder can forge their source.
type sealedNode struct {
	machine *sealed.Machine
	self    string
}

// contextOf hashes the roster, on which both ends of a session must agree.
func contextOf(members []sealed.Member) [32]byte {
	h := sha256.New()
	for _, m := range members {
		fmt.Fprintf(h, "%q %x\n", string(m.ID), m.Overlay)
	}
	return [32]byte(h.Sum(nil))
}

func newSealedNode(self person, directory map[string]card, incarnation uint64, rng *rand.ChaCha8) *sealedNode {
	// An impostor knows the roster as well, so it uses the context of the others.
	var members, public []sealed.Member
	for _, name := range slices.Sorted(maps.Keys(directory)) {
		key := directory[name].static
		public = append(public, sealed.Member{ID: protocols.NodeID(name), Overlay: key})
		if name == self.name {
			key = self.card.static
		}
		members = append(members, sealed.Member{ID: protocols.NodeID(name), Overlay: key})
	}

	// If an impostor uses mallory's key, that key appears twice in members, and sealed.New refuses mallory. The
	// impostor never talks to her, so the refusal is ignored.
	machine, _, err := sealed.New(sealed.Config{
		Context:     contextOf(public),
		Members:     members,
		Self:        protocols.NodeID(self.name),
		Secret:      func() [32]byte { return self.static },
		Incarnation: incarnation,
		Rand:        rng,
	})
	if err != nil {
		panic(err) // the names and keys are generated in this package
	}
	return &sealedNode{machine: machine, self: self.name}
}

func (n *sealedNode) translate(e sealed.Effects) effects {
	var out effects
	for _, event := range e.Out {
		switch event := event.(type) {
		case sealed.Packet:
			out.packets = append(out.packets, packet{
				from: n.self,
				to:   string(event.To),
				body: event.Body,
				try:  event.Try,
			})
		case sealed.Opened:
			out.opened = append(out.opened, opened{string(event.From), event.Body})
		}
	}
	return out
}

func (n *sealedNode) send(now protocols.Time, to string, message []byte, try int) effects {
	return n.translate(n.machine.Send(now, protocols.NodeID(to), message, try))
}

func (n *sealedNode) step(now protocols.Time, from string, raw []byte) effects {
	return n.translate(n.machine.Step(now, protocols.NodeID(from), raw))
}

func (n *sealedNode) tick(now protocols.Time) effects { return n.translate(n.machine.Tick(now)) }

func (n *sealedNode) deadline() protocols.Time { return n.machine.Deadline() }
