package bonds_test

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/membership"
)

// dust returns count minimum-value outputs to a node's deposit address.
func (w *world) dust(m *member, count int) []*wire.TxOut {
	w.t.Helper()
	address := w.address(m)
	return slices.Repeat([]*wire.TxOut{market.Output(address.Script, chainstate.DustLimit)}, count)
}

// TestExitIsNotExemptFromTheMinimum checks rule chain-8: a member can spend its own deposit unilaterally, and must not
// be able to grow the state without bound that way. A bond transaction's small state output is still tracked.
func TestExitIsNotExemptFromTheMinimum(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 2, func(p *bonds.Params) {
		p.Renewal = 100
		p.Delay = 120
		p.EntryFee = 800
	})
	w.Unchecked = true
	faulty := w.Members[1]
	second := w.market.Pay(w.address(faulty).Script, w.params.Deposit())
	w.mine(50)

	for _, count := range []int{17_000, 17_000, 16_000} {
		utxo := w.market.Fund(bitcoin.Sat(count) * 400)
		w.mineTx(w.market.Spend([]wire.OutPoint{utxo.OutPoint}, w.dust(faulty, count)...))
	}
	if got := w.app().chain.MinValue(); got != 2*chainstate.DustLimit {
		t.Fatalf("minimum after the flood = %v, want %v", got, 2*chainstate.DustLimit)
	}

	exit := w.market.Spend([]wire.OutPoint{second}, w.dust(faulty, 10)...)
	w.mineTx(exit)
	if _, isTracked := w.app().chain.Output(wire.OutPoint{Hash: exit.TxHash()}); isTracked {
		t.Error("the state tracks an output of an exit below the minimum")
	}

	w.Rotate()
	bondTx := w.pending()
	w.mine(1)
	state, isTracked := w.app().chain.Output(wire.OutPoint{Hash: bondTx.TxHash()})
	if !isTracked || state.Value >= w.app().chain.MinValue() {
		t.Errorf("state output of %v is tracked: %t, want a tracked output below the minimum", state.Value, isTracked)
	}
}

// TestDustDoesNotInflateTheClaims checks rule bonds-10: third parties can't bloat a node's list of claims or push its
// deposit out of it.
func TestDustDoesNotInflateTheClaims(t *testing.T) {
	w := newWorld(t, 4)
	victim := w.Members[0]
	w.market.PayMany(w.dust(victim, 100)...)
	deposit := w.deposit(victim)
	w.mine(1)
	claims := w.claims(victim)
	isDeposit := func(u bond.UTXO) bool { return u.OutPoint == deposit.OutPoint }
	if len(claims) != 16 || !slices.ContainsFunc(claims, isDeposit) {
		t.Errorf("the node has %d claims, want its deposit and 15 others", len(claims))
	}
}

// TestImmatureCoinbaseDoesNotBlockBondTxs pays a deposit with a mining reward. The wallet can't spend it for 100
// blocks, so the other bonds must move on without it (spec bonds-3, wallet-3).
func TestImmatureCoinbaseDoesNotBlockBondTxs(t *testing.T) {
	w := newBonded(t, 2)
	miner := w.Admit()
	w.market.MineReward(market.Output(w.address(miner).Script, w.params.Deposit()))
	w.mine(6)

	w.Rotate()
	w.mine(6)

	if joined := w.verify(2)[1].Joined; len(joined) > 0 {
		t.Errorf("the bond transaction added bonds for %v, want none", owners(joined))
	}
}

// TestStuckReturnsLeaveRoomForBondTxs checks that an outsider can't use up the module's unconfirmed payments by
// paying deposit addresses. Cheap returns must also leave room for valuable ones (spec bonds-13).
func TestStuckReturnsLeaveRoomForBondTxs(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 2, func(p *bonds.Params) { p.Renewal, p.Delay = 300, 400 })
	w.Members[0].RefusesToSign = true
	wantUnconfirmed := func(want int, when string) {
		t.Helper()
		if got := len(w.app().wallet.Unconfirmed(bonds.Name)); got != want {
			t.Fatalf("got %d unconfirmed payments %s, want %d", got, when, want)
		}
	}

	// flood tries to start over half as many returns as the wallet allows. Only a node's four largest outputs are
	// considered, so each round pays a little more than the last.
	flood := func(value bitcoin.Sat) {
		for paid := 0; paid <= wallet.MaxUnconfirmed/2; value++ {
			for _, m := range w.Members {
				w.market.PayMany(slices.Repeat([]*wire.TxOut{market.Output(w.address(m).Script, value)}, 4)...)
				paid += 4
			}
			w.mine(6)
		}
	}

	flood(bond.MinAmount - 17) // The last round pays MinAmount-1.
	wantUnconfirmed(128, "after small payments")
	flood(bond.MinAmount)
	wantUnconfirmed(240, "after large payments")
	w.Rotate()
	wantUnconfirmed(241, "once a bond transaction is due")
}

// TestDepositOutlivesManyHandovers checks rule bonds-1: while a deposit confirms, other nodes can join in any number of
// handovers, each of which generates a new key.
func TestDepositOutlivesManyHandovers(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 4)
	pendingMember := w.Admit()
	w.deposit(pendingMember)
	for range 4 {
		w.Rotate()
	}
	w.mine(6)
	w.wantStage(pendingMember, bonds.Deposited, "after four handovers")
	w.mine(6)
	w.wantMember(pendingMember, true, "after its bond transaction")
}

// TestUndoneDepositsDoNotBuyTime checks rule bonds-8: a founder that pays just before each timeout, and double-spends
// the deposit in the next block, is reported before the others' deposits expire.
func TestUndoneDepositsDoNotBuyTime(t *testing.T) {
	w := newWorld(t, 5)
	w.Unchecked = true
	faulty := w.Members[4]
	for _, m := range w.Members[:4] {
		w.deposit(m)
	}
	w.mine(6)
	w.Run(6 * moduletest.Day)
	deposit := w.deposit(faulty)
	w.mine(1)
	w.reorg(1, w.market.DoubleSpend(deposit.OutPoint.Hash))
	w.Run(2 * moduletest.Day)
	w.wantWait(membership.WaitOverdue, true, "after a total of eight days without a deposit")
}

// TestNewAdmissionDoesNotShieldTheOldBond checks rule bonds-5: a proof counts against every bond of the offender whose
// refund hasn't started.
func TestNewAdmissionDoesNotShieldTheOldBond(t *testing.T) {
	w := newBonded(t, 5)
	cheat := w.Members[4]
	w.Holds.KeyProofs = true
	w.leave(cheat)
	w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, cheat.Card, "", 0))
	w.convict(cheat, evidence.KindBadDealing)
	w.Holds.KeyProofs = false
	w.Settle()
	w.mine(6)
	if got, want := w.refunded(cheat), amount-amount/5; got != want {
		t.Errorf("refund = %v, want %v", got, want)
	}
}
