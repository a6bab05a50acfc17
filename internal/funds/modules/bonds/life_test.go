package bonds_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/hoard"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// Whatever happens before or during closing, each node gets back what it paid, minus fees.
func TestRandomLivesReturnEverything(t *testing.T) {
	level.Need(t, level.CI)
	for seed := range level.Seeds(level.Pick(0, 1, 40)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { liveAndClose(t, rand.New(rand.NewPCG(seed, 7))) })
	}
}

// mineAnyAttempt waits for fee bumps, and then lets the miner replace up to depth blocks.
func (w *world) mineAnyAttempt(miner *hoard.Hoard, depth int) {
	w.idle(wallet.BumpAge)
	miner.Mine(depth)
	w.sync()
}

func liveAndClose(t *testing.T, r *rand.Rand) {
	w := newWorld(t, 3, func(p *bonds.Params) {
		p.EntryFee = 500_000
		p.DepositDelay = 120
		p.Delay = 2000
	})
	w.Unchecked = true
	miner := hoard.New(w.market, r, w.node)
	offered := make(map[*member][][]byte)
	deposits := make(map[wire.OutPoint]*member)
	pay := func(m *member, value bitcoin.Sat) {
		if w.status(m).DepositAddress != "" {
			offered[m] = append(offered[m], w.address(m).Script)
		}
		if list := offered[m]; len(list) > 0 {
			deposits[w.market.Pay(list[r.IntN(len(list))], value)] = m
		}
	}

	for _, m := range w.Members {
		pay(m, w.params.Deposit())
	}
	w.mine(6)

	closeAt := r.IntN(45)
	for move := range 45 {
		miner.Keep(w.market.Mempool()...) // for the deposits
		if move == closeAt {
			w.MustDecide(bonds.Name, w.closeProposal("heir"))
		}
		m := w.Members[r.IntN(len(w.Members))]
		switch r.IntN(14) {
		case 0:
			if len(w.Members) < 6 && move < closeAt {
				pay(w.Admit(), w.params.Deposit())
			}
		case 1:
			if w.Committee().Has(m.ID) && len(w.Committee().Members) > 3 {
				w.Remove(m)
			}
		case 2, 3:
			pay(m, []bitcoin.Sat{20_000, amount, w.params.Deposit(), 2 * w.params.Deposit()}[r.IntN(4)])
		case 4:
			w.market.SetFeeRate(bitcoin.PerVByte([]int64{1, 2, 2, 9, 60, 900}[r.IntN(6)]))
			w.idle(2)
		case 5, 6:
			w.mineAnyAttempt(miner, r.IntN(min(int(w.market.Height())-1, 12)))
		case 7:
			if all := w.Voters()[0].Keys.Keys(); len(all) < 3 {
				w.Rotate()
			} else {
				w.Decide(keys.Name, keys.RetireProposal(all[r.IntN(len(all)-1)].Name))
			}
		case 8:
			if w.app().bonds.Reserve().Address != "" {
				w.donate(30_000)
			}
		default:
			w.mine(1 + r.IntN(8))
		}
	}

	w.market.SetFeeRate(bitcoin.PerVByte(1))
	for range 14 {
		w.mine(20)
	}
	if _, isDone := w.app().bonds.Closing(); !isDone || w.app().wallet.Balance(bonds.Name) > 0 {
		t.Fatalf("closed: %t, left: %v, waits: %v", isDone, w.app().wallet.Balance(bonds.Name), w.Voters()[0].Waits())
	}
	if n := len(w.app().bonds.History()); n > 0 {
		w.verify(n)
	}

	owed := make(map[*member]bitcoin.Sat)
	for at, m := range deposits {
		if txo, ok := w.market.TXO(at); ok {
			owed[m] += txo.Value
			if txo.SpentAt != 0 && len(w.market.Tx(txo.SpentBy).TxOut) > 1 {
				owed[m] -= w.params.EntryFee
			}
		}
	}
	for m, want := range owed {
		var got bitcoin.Sat
		for _, txo := range w.market.Received(market.Script("wallet of " + m.Card.Name)) {
			spent, _ := w.market.TXO(w.market.Tx(txo.OutPoint.Hash).TxIn[0].PreviousOutPoint)
			got += spent.Value
		}
		if got != want {
			t.Errorf("%v got %v before fees, want %v", m, got, want)
		}
	}
}
