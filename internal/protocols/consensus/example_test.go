package consensus_test

import (
	"crypto/ed25519"
	"fmt"
	"log"

	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/protocols"
)

// oneEntry is an EntrySource that proposes its entry until the caller clears it, and accepts every entry.
type oneEntry struct{ entry []byte }

func (h *oneEntry) Propose(protocols.Time) []byte                   { return h.entry }
func (h *oneEntry) Valid(protocols.Time, []byte) consensus.Validity { return consensus.Yes }
func (h *oneEntry) Split(entry []byte) [][]byte                     { return [][]byte{entry} }
func (h *oneEntry) Find([32]byte) []byte                            { return nil }

// Four members propose different entries for slot 1, and all decide the entry of that slot's leader. The network is a
// queue, and no timeout expires. A real caller writes Effects.Persist to disk before it sends any message.
func Example() {
	var members []protocols.NodeID
	secrets := make(map[protocols.NodeID]ed25519.PrivateKey)
	for range 4 {
		public, secret, err := ed25519.GenerateKey(nil)
		if err != nil {
			log.Fatal(err)
		}
		id := protocols.IDOf(public)
		members = append(members, id)
		secrets[id] = secret
	}

	type step struct {
		member  protocols.NodeID
		effects consensus.Effects
	}
	var queue []step
	sources := make(map[protocols.NodeID]*oneEntry)
	machines := make(map[protocols.NodeID]*consensus.Machine)
	for i, id := range members {
		sources[id] = &oneEntry{fmt.Appendf(nil, "entry of member %d", i)}
		m, effects, err := consensus.New(consensus.Config{
			Self:    id,
			Members: members,
			Sign:    func(b []byte) ([64]byte, error) { return [64]byte(ed25519.Sign(secrets[id], b)), nil },
			Verify:  protocols.VerifyIdentity,
			Entries: sources[id],
		}, 1, nil, nil)
		if err != nil {
			log.Fatal(err)
		}

		for _, peer := range members {
			if peer != id {
				effects.Append(m.PeerUp(0, peer))
			}
		}
		machines[id] = m
		queue = append(queue, step{id, effects})
	}

	// record handles decisions immediately, so that the next Tick doesn't propose the same entry for slot 2.
	record := func(id protocols.NodeID, effects consensus.Effects) {
		for _, event := range effects.Out {
			if decided, ok := event.(consensus.Decided); ok {
				fmt.Printf("slot %d: %s\n", decided.Slot, decided.Entry)
				sources[id].entry = nil
			}
		}
		queue = append(queue, step{id, effects})
	}
	for ; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		for _, msg := range s.effects.Send {
			record(msg.To, machines[msg.To].Step(0, s.member, msg.Body))
			record(msg.To, machines[msg.To].Tick(0))
		}
	}
	// Output:
	// slot 1: entry of member 1
	// slot 1: entry of member 1
	// slot 1: entry of member 1
	// slot 1: entry of member 1
}
