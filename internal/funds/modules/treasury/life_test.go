package treasury_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/hoard"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestRandomEmergenciesPayAtMostOnce checks rules treasury-5, treasury-8, wallet-11, wallet-18 and wallet-21 together.
// Batches, cancellations, pauses, spikes, thefts from retired keys and reorganizations that mine any old attempt never
// pay anyone twice or leave anything stuck. While all members are paused, nothing is signed for a new payee.
func TestRandomEmergenciesPayAtMostOnce(t *testing.T) {
	for seed := range level.Seeds(level.Pick(1, 4, 60)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			treasury.ShrinkVolumes(t)
			w := &life{
				world:  newWorld(t, options{founders: 2}),
				random: rand.New(rand.NewPCG(seed, 6)),
				signed: make(map[string]bool),
			}
			w.addresses = [][]byte{w.script(bitcoin.Receive, 0)}
			w.payThree()
			w.deposit()

			for range 50 {
				w.checkSigned()
				w.act()
			}

			w.finish()
			w.checkPayouts()
			w.checkFunds()
		})
	}
}

// A life is a world with a random history.
type life struct {
	*world
	random    *rand.Rand
	isPaused  bool
	addresses [][]byte // the first script of each key
	lists     []bitcoin.PayoutList
	signed    map[string]bool // scripts of the payees in signed attempts
}

func (w *life) payThree() {
	for range 3 {
		amount := bitcoin.Sat(50_000 + w.random.IntN(900_000))
		w.lists = append(w.lists, w.pay(list(fmt.Sprint(len(w.lists)), amount)))
	}
}

func (w *life) deposit() {
	w.fundAt(w.addresses[w.random.IntN(len(w.addresses))], 1500, 9000, 400_000, 700_000, 900_000, 900_000)
}

func (w *life) setPause(isPaused bool) {
	w.isPaused = isPaused
	for _, m := range w.Members {
		if isPaused {
			m.Pause("incident")
		} else {
			m.Resume()
		}
	}
	w.Settle()
}

// checkSigned checks that no new payee gets through during a pause.
func (w *life) checkSigned() {
	for _, p := range w.node().wallet.Unconfirmed(treasury.Name) {
		tx, isSigned := w.node().walletReactor.Transaction(p.ID)
		if !isSigned {
			continue
		}
		for _, out := range tx.TxOut {
			for _, l := range w.lists {
				if script := string(out.PkScript); script == string(l.Payees[0].Script) && !w.signed[script] {
					w.signed[script] = true
					if w.isPaused {
						w.t.Fatalf("payout %q was first signed during a pause", l.PayoutID)
					}
				}
			}
		}
	}
}

// act takes one random step. A cancellation may be refused, for example because it comes too late.
func (w *life) act() {
	switch r := w.random; r.IntN(15) {
	case 0:
		w.payThree()
	case 1:
		w.deposit()
	case 2, 3, 4:
		w.Decide(treasury.Name, must.Get(treasury.CancelProposal(w.lists[len(w.lists)-1-r.IntN(3)].PayoutID)))
	case 5:
		for _, p := range w.node().wallet.Unconfirmed(treasury.Name) {
			w.Decide(wallet.Name, wallet.CancelProposal(p.ID))
		}
	case 6, 7:
		w.setPause(!w.isPaused)
	case 8, 9:
		w.market.SetFeeRate(perVByte([]float64{0.1, 2, 30, 400, 800}[r.IntN(5)]))
		w.market.MineEmpty(2)
		w.sync()
	case 10, 11:
		w.mineAnyAttempt(r, r.IntN(8))
	case 12:
		w.retireOrSteal()
	default:
		w.mine([]int{1, 1, 1, 40}[r.IntN(4)])
	}
}

// mineAnyAttempt waits for fee bumps. It then replaces up to depth blocks, and mines one of the attempts that were ever
// added, even if no member has seen its signatures (wallet-1).
func (w *world) mineAnyAttempt(random *rand.Rand, depth int) {
	w.market.MineEmpty(wallet.BumpAge)
	w.sync()

	miner := hoard.New(w.market, random)
	for _, added := range moduletest.Only[wallet.AttemptAdded](w.Events) {
		miner.Keep(w.market.Trust(added.Payment.Newest().Tx))
	}
	miner.Mine(depth)
	w.sync()
}

func (w *life) retireOrSteal() {
	if len(w.addresses) < 3 {
		w.Rotate()
		w.retire(len(w.addresses))
		w.addresses = append(w.addresses, w.script(bitcoin.Receive, 0))
	} else if utxos := w.utxos(); len(utxos) > 0 {
		if utxo := utxos[w.random.IntN(len(utxos))]; w.node().chain.IsRetired(utxo.Key) {
			w.steal(utxo.OutPoint)
		}
	}
}

// finish ends the emergency, and gives every payment the funds, approvals and blocks it needs to finish.
func (w *life) finish() {
	w.setPause(false)
	w.market.SetFeeRate(perVByte(2))
	w.fund(btc)
	for range 4 {
		for range 4 {
			for _, sweep := range w.SystemProposals(treasury.Name) {
				w.Approve(sweep)
			}
			w.mine(2)
		}
		w.mine(wallet.FinalDepth)
	}
	w.Refusals = nil
}

func (w *life) checkPayouts() {
	for _, l := range w.lists {
		if w.wantState(l.PayoutID, treasury.Paid, treasury.Canceled).State == treasury.Paid {
			w.wantPaid(l)
		} else {
			w.wantUnpaid(l)
		}
	}
}

// checkFunds compares the ledger with the chain, and checks that only dust stays at retired keys.
func (w *life) checkFunds() {
	var posted, held bitcoin.Sat
	for _, event := range w.Events {
		switch e := event.(type) {
		case wallet.LedgerPosted:
			posted += e.Entry.Net()
		case wallet.LedgerReverted:
			posted -= e.Entry.Net()
		case wallet.UnrecognizedSpendSeen:
			w.t.Errorf("the members paused for %v", e.Spend)
		}
	}
	for _, utxo := range w.utxos() {
		if txo, _ := w.market.TXO(utxo.OutPoint); txo.SpentAt == 0 {
			held += txo.Value
		}
		if w.node().chain.IsRetired(utxo.Key) && utxo.Value > 5000 {
			w.t.Errorf("%v is left at a retired key; waits: %v", utxo.Value, w.Members[0].Waits())
		}
	}
	if posted != held {
		w.t.Errorf("the ledger has %v, and the chain %v", posted, held)
	}
}
