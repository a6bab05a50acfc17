package bonds_test

import (
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/spiketest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestShortSpikeCostsLittle checks rules wallet-13, bonds-9 and bonds-13, with a fee reserve that could pay for the
// spike.
func TestShortSpikeCostsLittle(t *testing.T) {
	level.Need(t, level.CI)
	const kind = bonds.KindTransaction
	setUp := func(t testing.TB) (*world, spiketest.Federation[*app]) {
		w := newBonded(t, 3, func(p *bonds.Params) {
			p.EntryFee = 100_000
			p.Delay = 120
			p.DepositDelay = 100
		})
		return w, spiketest.Federation[*app]{Cluster: w.Cluster, Market: w.market, Wallet: w.app().wallet, Sync: w.sync}
	}

	spiketest.Run(t, setUp, []spiketest.Payment[*world]{
		{Kind: kind, Variant: "that renews", Size: 420, Prepare: func(w *world) func() {
			w.idle(int(w.app().bonds.Reserve().RenewalHeight-w.market.Height()) - 2)
			return func() { w.idle(2) }
		}},
		{Kind: kind, Variant: "for a departure", Size: 420, Prepare: func(w *world) func() {
			return func() { w.Remove(w.Members[2]) }
		}},
		{Kind: kind, Variant: "for a pending member", Size: 520, Prepare: func(w *world) func() {
			w.deposit(w.Admit())
			w.mine(4)
			return func() { w.idle(2) }
		}},
		{Kind: kind, Variant: "before the exits", IsRace: true, Size: 420, Prepare: func(w *world) func() {
			w.idle(83)
			return func() { w.idle(2) }
		}},
		{Kind: kind, Variant: "from a retired key", IsRace: true, Size: 420, Prepare: func(w *world) func() {
			w.Rotate()
			return func() {
				w.MustDecide(keys.Name, keys.RetireProposal(keys.TreasuryPrefix+"1"))
				w.idle(1)
			}
		}},
		{Kind: bonds.KindRefund, Size: 111, Prepare: func(w *world) func() {
			w.market.Pay(w.address(w.Members[0]).Script, 10*amount)
			w.mine(4)
			return func() { w.idle(2) }
		}},
	})
}
