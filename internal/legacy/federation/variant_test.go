//go:build legacy

package federation

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"
)

// The founding is mined again with a higher fee after a reorganisation. All founders go on, and admit a
// stranger that applied before.
func TestFoundingVariantAfterReorg(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4)
	var variants []*wire.MsgTx
	withhold(w, func(s SubmitTx) bool { variants = withTx(variants, s.Tx); return true }) // hold transactions back, so that one with a higher fee is signed
	for _, p := range w.people {
		w.payDeposit(p)
	}
	for i := 0; len(variants) < 2 && i < 20; i++ {
		w.mine(1)
	}
	before := w.height()
	_, err := w.chain.MineTxs(anyone, variants[0])
	w.must(err)
	w.tell()
	w.until("epoch 0 acts", 6, func() bool { return w.acts(0) && len(w.members()) == 4 })
	w.apply(9)
	w.must(w.chain.Invalidate(w.blocks[before+1].BlockHash()))
	_, err = w.chain.MineTxs(anyone, variants[1])
	w.must(err)
	w.mine(20)
	if n := len(w.members()); n != 4 {
		t.Fatalf("%d of 4 members act", n)
	}
	w.after = nil
	w.plead()
	w.until("epoch 1 acts", 40, func() bool { return w.acts(1) && len(w.members()) == 5 })
}

// The founding is mined while too few founders reach each other to sign it with a higher fee. When
// they meet again they no longer sign that.
func TestFoundingVariantTooLate(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4)
	var founding *wire.MsgTx
	signed := 0
	w.after = func(_ *person, e *Effects) {
		e.Out = slices.DeleteFunc(e.Out, func(d Decision) bool {
			s, ok := d.(SubmitTx)
			if ok {
				founding = s.Tx
			}
			return ok
		})
		for _, r := range e.Persist {
			if r.Key == "f/g/tx" {
				signed++
			}
		}
	}
	for _, p := range w.people {
		w.payDeposit(p)
	}
	w.until("the founding is signed", 12, func() bool { return founding != nil })
	w.cut[w.people[2]], w.cut[w.people[3]] = true, true
	w.connect()
	w.mine(int(clubTerms().Bump))
	_, err := w.chain.MineTxs(anyone, founding)
	w.must(err)
	w.tell()
	w.until("epoch 0 acts", 6, func() bool { return w.acts(0) && len(w.members()) == 4 })
	signed = 0
	clear(w.cut)
	w.connect()
	w.run()
	w.mine(1)
	if signed > 0 {
		t.Errorf("%d members have signatures of another founding", signed)
	}
}
