package bonds_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/hoard"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/membership"
)

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// TestRandomWalksNearTheLimits mixes every kind of input, with short periods and amounts that are close to the limits.
// Whatever happens, no return may cost more than a tenth (spec bonds-13).
func TestRandomWalksNearTheLimits(t *testing.T) {
	level.Need(t, level.CI)
	for seed := range level.Seeds(level.Pick(0, 2, 120)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 11))
			w := newWired(t, 2+r.IntN(3), func(p *bonds.Params) {
				p.Amount = oneOf(r, bond.MinAmount, 1_234_567)
				p.EntryFee = oneOf(r, 1500, entryFee, 200_000)
				p.Renewal = oneOf[uint16](r, 7, 21, 150)
				p.Delay = p.Renewal + oneOf[uint16](r, 6, 25)
				p.DepositDelay = oneOf[uint16](r, 15, 31, 200)
				p.LeaveTimeout = oneOf[uint16](r, 1, 9, 300)
				p.Penalties.Downtime = oneOf[uint16](r, 0, 777, bond.WholeBond)
				p.Penalties.Fault = oneOf[uint16](r, 0, 777, 9950)
			})
			w.Unchecked = true
			miner := hoard.New(w.market, r, w.node)
			w.donate(5000)
			if r.IntN(3) > 0 {
				w.depositAll()
			}

			for range 70 {
				miner.Keep(w.market.Mempool()...)
				w.wander(r, miner)
				w.checkReturnFees()
			}
		})
	}
}

func (w *world) checkReturnFees() {
	for _, p := range w.app().wallet.Unconfirmed(bonds.Name) {
		a := p.Newest()
		if isReturn := len(a.Change) == 0; isReturn && a.Fee() > a.Inputs[0].Value/10 {
			w.t.Fatalf("the return of %v pays a fee of %v", a.Inputs[0].Value, a.Fee())
		}
	}
}

// wander makes one random move. The log refuses many of the proposals.
func (w *world) wander(r *rand.Rand, miner *hoard.Hoard) {
	m, other := oneOf(r, w.Members...), oneOf(r, w.Members...)
	committee := w.Committee().Number
	enough := w.params.Deposit()
	switch r.IntN(27) {
	case 0, 1:
		if len(w.Members) < 6 && r.IntN(3) > 0 {
			m = w.NewNode()
		}
		serial := m.Membership.SpareSerial(m.ID)
		w.Decide(membership.Name, oneOf(r,
			membership.AdmitProposal(committee, m.Card, "", serial),
			membership.AdmitProposal(committee, m.Card, other.ID, serial),
			membership.SpareProposal(committee, m.Card, serial)))
	case 2:
		remove := oneOf(r, membership.RemoveProposal, membership.RemoveAndSlashProposal)
		w.Decide(membership.Name, remove(committee, m.ID, membership.MinMembers))
	case 3:
		if directOp, err := m.Membership.LeaveOp(m.ID); err == nil && r.IntN(2) == 0 {
			_ = m.Submit(membership.Name, directOp) // It may have left already.
		} else {
			w.convict(m, oneOf(r, "fault", echo.FaultEquivocation))
		}
	case 4, 5, 6:
		for _, m := range w.Members {
			if w.status(m).DepositAddress != "" && r.IntN(5) > 0 {
				w.pay(m, enough+oneOf[bitcoin.Sat](r, 0, 0, 1, 54_321))
			}
		}
		w.mine(oneOf(r, 1, 5, 6))
	case 7, 8, 9:
		// Anyone can pay any of the module's addresses, including old ones.
		f, key := w.app().bonds.Federation(), oneOf(r, w.app().chain.TreasuryKeys()...)
		address, _ := oneOf(r, f.DepositLock(key, m.Card.Bond), f.DonationLock(key)).Output() // The keys are valid.
		out := market.Output(address.Script, oneOf(r, 999, 1000, 1980, 30_009, enough-1, enough))
		if r.IntN(6) == 0 {
			w.market.MineReward(out)
			break
		}
		for range oneOf(r, 1, 1, 2, 5) {
			w.market.PayMany(out)
		}
	case 10:
		w.setRate(oneOf[bitcoin.SatPerKWU](r, 125, 250, 500, 750, 4400, 30_000))
	case 11, 12:
		w.mineAnyAttempt(miner, r.IntN(min(int(w.market.Height())+1, 9)))
	case 13:
		w.Decide(membership.Name, membership.RotateProposal(committee))
	case 14:
		w.Decide(keys.Name, keys.RetireProposal(oneOf(r, m.Keys.Keys()...).Name))
	case 15:
		w.Holds = moduletest.Holds{Ceremonies: r.IntN(4) == 0, KeyProofs: r.IntN(4) == 0}
		w.Settle()
	case 16:
		// This is an exit if the output is old enough, and a theft otherwise.
		if txo, ok := w.market.TXO(w.status(m).OutPoint); ok && txo.SpentAt == 0 && !txo.Coinbase {
			w.idle(oneOf(r, 0, int(w.params.Delay)))
			theft := w.steal(txo.OutPoint)
			w.mine(r.IntN(8))
			w.Decide(wallet.Name, wallet.ResumeProposal(theft))
		}
	case 17:
		if r.IntN(4) == 0 {
			w.Decide(bonds.Name, w.closeProposal("heir"))
		}
	case 18:
		if open := w.app().wallet.AllUnconfirmed(); len(open) > 0 {
			id := oneOf(r, open...).ID
			w.Decide(wallet.Name, oneOf(r, wallet.BumpProposal(id, 3000), wallet.CancelProposal(id)))
		}
	case 19:
		w.mine(oneOf(r, 6, 6, 12, 94))
	case 20, 21, 22:
		w.crowdEntry(func() {
			if depth := r.IntN(min(int(w.market.Height())+1, 4)); depth > 1 {
				w.reorg(depth)
			}
			w.mine(oneOf(r, 1, 6, 20))
		})
	default:
		w.step(1 + r.IntN(4))
	}
}

// crowdEntry stops the log while the chain changes. It then puts the changes and the observations for any next bond
// transaction in one entry, so the module has to decide those before it has scanned the chain.
func (w *world) crowdEntry(changeChain func()) {
	for _, m := range w.Members {
		m.Muted = true
	}
	changeChain()
	_, updates := w.app().watcher.Desired(w.Members[0].Local(chainstate.Name))
	for _, m := range w.Members {
		m.Muted = false
	}

	w.Together(func() { // The results are pending until the entry ends.
		for _, update := range updates {
			_ = w.Observe(chainstate.Name, update)
		}
		_ = w.Observe(bonds.Name, w.app().bonds.Observation())
		for _, state := range w.app().bonds.States() {
			_ = w.Observe(bonds.Name, append(state.TxID[:], 0, 0, 0, 0))
		}
	})
}
