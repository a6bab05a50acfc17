//go:build legacy

package federation

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/policy"
)

// putBack restarts a member with an older disk, as its operator does after a failure.
func (w *world) putBack(i int, disk map[string][]byte) {
	w.kill(i)
	w.Nodes[i].Disk, w.configs[i].Restored, w.older = maps.Clone(disk), true, true
	w.start(i)
	w.configs[i].Restored = false // the flag is for one start
}

// After a backup the operator keeps one list, removes one and corrects one. Two others want all three as they were.
func TestRestoreRevivesNoConsent(t *testing.T) {
	t.Parallel()
	for name, restarts := range map[string]bool{"at once": false, "after another restart": true} {
		t.Run(name, func(t *testing.T) {
			w := treasured(t, 4, 3, nil)
			kept, removed, corrected := payouts(t, "kept", 1, 1_000), payouts(t, "removed", 2, 1_000), payouts(t, "corrected", 3, 1_000)
			var ids []RequestID
			for _, list := range []bitcoin.PayoutList{kept, removed, corrected} {
				ids = append(ids, w.addList(list, 3))
			}
			backup := maps.Clone(w.Nodes[3].Disk)
			w.do(3, func(c *Core) (Effects, error) { return c.RemovePayoutList(removed.ID()) })
			w.addList(payouts(t, "corrected", 3, 2_000), 3)
			w.addList(removed, 0, 1)
			w.addList(corrected, 0, 1)

			if w.putBack(3, backup); restarts {
				w.kill(3)
				w.start(3)
			}
			w.run()
			w.mine(nil, 0)
			for _, id := range ids[1:] {
				if others, own := w.state(0, id), w.state(3, id); others != StateWaiting || own != StateWithdrawn {
					t.Errorf("a list that was taken back is %s, and %s at the restored member", others, own)
				}
			}
			if a, b := w.state(3, w.addList(kept, 0, 1)), w.state(3, w.addList(removed, 3)); a != StateSigned || b != StateSigned {
				t.Errorf("the list that was kept is %s, and one that was added again is %s", a, b)
			}
		})
	}
}

// The first members that the restored one hears of may lag behind, and not know of the removal either.
func TestRestoreAmongLaggards(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		w := treasured(t, 4, 1, nil)
		list := payouts(t, "removed", 2, 1_000)
		id := w.addList(list, 3)
		backup := maps.Clone(w.Nodes[3].Disk)
		w.kill(2)
		w.do(3, func(c *Core) (Effects, error) { return c.RemovePayoutList(list.ID()) })
		w.addList(list, 0, 1)
		w.kill(1)
		w.putBack(3, backup)
		w.start(2)
		w.over(rand.New(rand.NewPCG(seed, 1)), 100, 20_000)
		w.start(1)
		w.Run(60_000)
		if others, own := w.state(0, id), w.state(3, id); others != StateWaiting || own != StateWithdrawn {
			t.Errorf("seed %d: the list is %s, and %s at the restored member", seed, others, own)
		}
	}
}

// Databases hold this text. If it changed, a member that was restored before would say such a consent again.
func TestStandingAsStored(t *testing.T) {
	stored := policy.Verdict{Allow: true, Rule: "allowed", Reason: "as the log shows it since this member was restored"}
	if w := (wish{opinion: opinion{verdict: stored}}); !w.inherited() {
		t.Errorf("%+v is no longer known as a consent from before a restore", stored)
	}
}

// The same for a transaction that the operator proposed.
func TestRestoreRevivesNoProposal(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	id := w.signPSBT(3, w.gift("main", append([]byte{0x00, 0x14}, make([]byte, 20)...), 500), true)
	backup := maps.Clone(w.Nodes[3].Disk)
	w.do(3, func(c *Core) (Effects, error) { return c.WithdrawTransaction(w.Now, id) })
	w.putBack(3, backup)
	w.run()
	if own, debts := w.state(3, id), w.cores[0].acting.log.state.Debts(); own != StateWithdrawn || len(debts) > 0 {
		t.Errorf("it is %s, and the log has %d debts", own, len(debts))
	}
}

// A member without a database hears of its key long after coins came. Its operator names no height.
func TestRestoreFindsOldCoins(t *testing.T) {
	t.Parallel()
	for name, then := range map[string]func(w *world){
		"at once":               func(*world) {},
		"after another restart": func(w *world) { w.kill(3); w.start(3) },
		"after an early vouch":  func(w *world) { w.settle(3, w.cores[3].Vouch(w.Now)) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 4, nil)
			w.bury(2 * settling)
			w.newKey("main")
			w.mine(nil, 0, w.deposit(w.derive("main", 0).Script, 1_000_000)) // an address from the log would tell how old it is
			w.bury(3 * settling)
			w.putBack(3, map[string][]byte{})
			then(w)
			w.run()
			w.wantCoins(3, 1)
		})
	}
}

// So does a founder, and a member whose database is from the epoch before.
func TestRestoreFindsCoinsOfAnEpoch(t *testing.T) {
	t.Parallel()
	for name, renewed := range map[string]bool{"first epoch": false, "second epoch": true} {
		t.Run(name, func(t *testing.T) {
			w := newClub(t, 4, func(terms *membership.Terms) { terms.MinEpoch = 32 })
			w.found()
			p, disk := w.people[1], map[string][]byte{}
			if renewed {
				disk = maps.Clone(p.Disk)
				w.renew(1)
			}
			to, err := p.core.acting.root().Derive(bitcoin.Path{Branch: bitcoin.Receive})
			w.must(err)
			w.pay(to.Script, 500_000)
			w.mine(2 * settling)
			w.kill(p)
			p.Disk, p.older, p.cfg.Restored = disk, true, true
			w.start(p)
			w.run()
			w.mine(2)
			if got, want := p.core.Funds(), w.people[0].core.Funds(); got != want || got.Balance < 500_000 {
				t.Errorf("it knows %+v, others %+v", got, want)
			}
		})
	}
}
