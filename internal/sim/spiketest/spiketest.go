// Package spiketest checks which payments outbid a fee spike and which wait it out (rule wallet-13 in
// docs/spec/funds/wallet.md). It runs a table of every kind of payment against every phase of a spike. This package
// provides the columns and expectations, and each module that owns funds supplies its rows.
package spiketest

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/protocols/module"
)

// The market's fee rates in sat/vB.
const baseline, spike = 2, 400

// Phases of a spike.
const (
	beforeSigning = "before signing"
	inTheMempool  = "in the mempool"
	lasting       = "lasting"
	bumped        = "bumped by operators"
)

// A Payment is a row of the table. W is the type of the module's test world.
type Payment[W any] struct {
	// Kind is the payment's ledger kind. Variant distinguishes rows of the same kind.
	Kind, Variant string

	// IsRace marks a payment that must confirm during a short spike.
	IsRace bool

	// Size is the maximum size, in vB, for which the payment may pay the spike rate.
	Size int64

	// Prepare runs before the spike. It returns a function that makes the payment due within one block.
	Prepare func(w W) (begin func())
}

// A Federation is what the table needs from a test world. Sync has the members read new blocks and act on them.
type Federation[A any] struct {
	*moduletest.Cluster[A]
	Market *market.Market
	Wallet *wallet.Module
	Sync   func()
}

// Run tests each cell in its own world.
func Run[W, A any](t *testing.T, newWorld func(testing.TB) (W, Federation[A]), payments []Payment[W]) {
	t.Helper()
	for _, p := range payments {
		moments := []string{beforeSigning, inTheMempool}
		if !p.IsRace { // A race is over before these could differ.
			moments = append(moments, lasting, bumped)
		}
		for _, moment := range moments {
			t.Run(strings.TrimSpace(p.Kind+" "+p.Variant)+"/"+moment, func(t *testing.T) {
				w, f := newWorld(t)
				begin := p.Prepare(w)
				earlier := len(f.Events)
				f.passSpike(moment, begin)

				entry, isPaid := find(f.Events[earlier:], p.Kind)
				if want := p.IsRace || moment == lasting || moment == bumped; isPaid != want {
					t.Fatalf("confirmed in the spike: %t for %v, want %t; waits: %v",
						isPaid, entry.Fee, want, f.Voters()[0].Waits())
				}

				most := spike * p.Size
				if !isPaid {
					f.setRate(baseline)
					f.mine(1)
					entry, isPaid = find(f.Events[earlier:], p.Kind)
					if !isPaid {
						t.Fatalf("not confirmed after the spike; waits: %v", f.Voters()[0].Waits())
					}
					most = 8 * baseline * market.Size(f.Market.Tx(entry.TxID)) // five times the baseline, and one bump
				}
				if entry.Fee > bitcoin.Sat(most) {
					t.Errorf("the fee is %v, want at most %d sat", entry.Fee, most)
				}
			})
		}
	}
}

// passSpike starts the payment and the spike in the order specified by moment, and leaves time for a bump to confirm.
func (f Federation[A]) passSpike(moment string, begin func()) {
	if moment == beforeSigning {
		f.setRate(spike)
		begin()
	} else {
		begin()
		f.setRate(spike)
	}

	switch moment {
	case lasting:
		f.mine(wallet.SpikeBlocks - 1)
	case bumped:
		for _, p := range f.Wallet.AllUnconfirmed() {
			f.MustDecide(wallet.Name, wallet.BumpProposal(p.ID, bitcoin.PerVByte(spike)))
		}
		f.Sync()
	case inTheMempool:
		f.mine(wallet.BumpAge)
	}
	f.mine(1)
}

// setRate has the members report a fee rate, which the state adopts at the next block.
func (f Federation[A]) setRate(satPerVByte int64) {
	f.Market.SetFeeRate(bitcoin.PerVByte(satPerVByte))
	f.Sync()
	f.mine(1)
}

func (f Federation[A]) mine(blocks int) {
	f.Market.Mine(blocks)
	f.Sync()
}

func find(events []module.Event, kind string) (wallet.Entry, bool) {
	for _, posted := range moduletest.Only[wallet.LedgerPosted](events) {
		if posted.Entry.Kind == kind {
			return posted.Entry, true
		}
	}
	return wallet.Entry{}, false
}
