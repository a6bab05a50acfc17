//go:build legacy

package federation

import (
	"errors"
	"reflect"
	"testing"

	"github.com/frostfed/frostfed/internal/legacy/agree"
)

// A member that has nothing left but its seed and the charter gets its keys back from the others,
// and signs. It may have forgotten a vote, so it votes only when the others have decided
// something without it, or when its operator vouches for it.
func TestLostDatabase(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.newKey("main")
	w.fund("main", 1_000_000)
	w.kill(2)
	clear(w.Nodes[2].Disk)
	w.configs[2].ScanFrom, w.configs[2].Restored, w.older = 1, true, true
	w.start(2)
	w.run()
	for _, i := range []int{0, 2} {
		if k := w.cores[i].Keys(); len(k) != 1 || k[0].Phase != "complete" || k[0].Xpub != w.cores[1].Keys()[0].Xpub {
			t.Fatalf("member %d: %+v", i, k)
		}
	}
	w.kill(4) // so that it is needed
	id := w.addList(payouts(t, "week 1", 3, 10_000), 0, 1, 2, 3)
	if silent := w.cores[2].Status().Log.Silent; w.state(0, id) != StateWaiting || !errors.Is(silent, agree.ErrOlder) {
		t.Fatalf("%s, and the member votes: %v", w.state(0, id), silent)
	}
	w.do(2, func(core *Core) (Effects, error) { return core.Vouch(w.Now), nil })
	w.wantState(id, StateSigned)
}

// After a reorg that is deeper than its memory a member reads the chain again.
func TestForgetChain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("main")
	w.fund("main", 1_000_000)
	id := w.addList(payouts(t, "week 1", 3, 10_000), 0, 1, 2, 3)
	w.mineSigned(0)
	before := w.cores[1].Coins()
	e := w.cores[1].ForgetChain(w.Now)
	if w.state(1, id) != StateSigned || len(w.cores[1].Coins()) != 0 || len(w.cores[1].Blocks()) != 0 {
		t.Fatal("the chain is not forgotten")
	}
	w.settle(1, e)
	w.run()
	w.wantState(id, StateConfirmed)
	if after := w.cores[1].Coins(); !reflect.DeepEqual(after, before) {
		t.Fatalf("coins %v, before %v", after, before)
	}
}
