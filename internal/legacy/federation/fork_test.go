//go:build legacy

package federation

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/legacy/agree"
)

// A member that sees two logs signs nothing more, also after a restart: too many members lie.
func TestForkedLogSignsNothing(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 0, nil)
	id := w.addList(payouts(t, "week 47", 3, 10_000), 0, 1, 2) // there are no coins yet
	w.kill(1)
	w.mine(nil, 0, w.deposit(w.address(0, "main").Script, 1_000_000))
	core := w.cores[2]
	if live := core.acting.log.state.Live(); len(live) != 1 || w.state(2, id) != StateApproved {
		t.Fatalf("%d attempts, %s", len(live), w.state(2, id))
	}
	var out Effects
	core.acting.log.follow(w.Now, &out, agree.Effects{Out: []agree.Event{agree.Forked{}}})
	if len(out.Out) != 1 {
		t.Fatalf("the operator is told %v", out.Out)
	}
	out.Out = nil // the world takes this for a fault of the core
	w.settle(2, out)
	w.start(1)
	w.run()
	if got := w.state(0, id); got != StateApproved {
		t.Errorf("with two other signers the payment is %s", got)
	}
	w.Nodes[2].Disk["t/d"] = slices.Concat([]byte{1}, make([]byte, 16), []byte{4}) // what package agree writes then
	w.kill(2)
	w.start(2)
	w.run()
	if got := w.state(0, id); got != StateApproved {
		t.Errorf("after a restart the payment is %s", got)
	}
}
