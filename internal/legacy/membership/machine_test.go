//go:build legacy

package membership

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

func TestLife(t *testing.T) {
	w := newWorld(t, 4, 1)
	eve := w.applicant(10)
	w.until(1, 60)
	if !has(w.state(), eve) || len(w.state().Members) != 5 || eve.m == nil {
		t.Fatalf("members: %d", len(w.state().Members))
	}
	w.mine(12)
	w.leave(w.order[0])
	w.until(2, 60)
	if has(w.state(), w.order[0]) || len(w.state().Members) != 4 {
		t.Fatal("still a member")
	}
	w.mine(12)
	// Expelled with proof.
	liar := w.order[1]
	w.expel(w.order[2], liar)
	w.settle()
	w.until(3, 60)
	if has(w.state(), liar) {
		t.Fatal("the liar is still a member")
	}
	for _, c := range w.state().Changes {
		if c.Kind != epoch.Removed || c.Class != epoch.Equivocation || c.Bond != liar.card.Bond {
			t.Errorf("change %+v", c)
		}
	}
	// Renewed by age alone.
	w.until(4, 200)
	for _, nd := range w.order {
		if len(nd.faults) > 0 {
			t.Errorf("node %d blames %+v", nd.id, nd.faults[0])
		}
	}
}

// A third of 97 members each propose as often as they may to renew the key, and all is approved.
func TestManyWishesToRenew(t *testing.T) {
	const n = 97
	d := epoch.Descriptor{Threshold: 65}
	for i := range n {
		d.Members = append(d.Members, epoch.Member{Host: [33]byte{2, byte(i)}, Bond: [32]byte{byte(i)}, Peer: fmt.Sprint(i)})
	}
	state := &epoch.State{Epoch: &epoch.Epoch{Descriptor: d}}
	charter := &Charter{Terms: &Terms{Num: 2, Den: 3, MinEpoch: 10, Refresh: 1000, Joins: 1, Departs: 1}}
	r := newEra(state, charter, "96")
	for i := range 256 {
		p := &Proposal{Kind: Refresh, Expires: bitcoin.Height(1000 + i)}
		r.hear(Word{i / 8, append([]byte{wordProposal}, p.encode()...)})
	}
	for _, en := range r.entries {
		for voter := range n {
			r.hear(Word{voter, voteWord(en.proposal.id, true)})
		}
	}
	m := &Machine{cfg: Config{Self: "96", Charter: charter}, eras: []*era{r}, acting: r, alive: true}
	v, err := decodeValue(m.Decide(Chain{Height: 100, Outputs: []Output{{OutPoint: state.ThreadOutPoint(), Height: 1}}}))
	if len(r.entries) != 256 || err != nil || len(v.proposals) != 1 {
		t.Errorf("of %d proposals: %+v, %v", len(r.entries), v, err)
	}
}

// A liar proposes in advance to remove a member for silence, in a proposal that never expires. That neither hits the member when
// it is back, nor keeps the others from removing it when it stays away.
func TestRemovalThatNeverExpires(t *testing.T) {
	for _, back := range []bool{true, false} {
		w := newWorld(t, 4, 3, func(terms *Terms) { terms.MinEpoch, terms.Window = 60, 20 })
		victim := w.order[2]
		w.insist(w.order[0], Proposal{Kind: Remove, Bond: victim.card.Bond, Class: epoch.Silence})
		w.silent = []protocols.NodeID{victim.cfg.Self}
		if w.mine(10); back {
			w.silent = nil
		}
		if w.until(1, 200); has(w.state(), victim) != back {
			t.Errorf("it is back: %v, and belongs: %v", back, !back)
		}
	}
}
