package bonds_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// steal mines a transaction that spends UTXOs without the members' approval, and returns its txid.
func (w *world) steal(utxos ...wire.OutPoint) chainhash.Hash {
	w.t.Helper()
	tx := w.market.Spend(utxos, market.Output(market.Script("thief"), 330))
	w.mineTx(w.market.Trust(tx))
	return tx.TxHash()
}

// TestExitDoesNotImplicateTheCurrentKey checks rules bonds-6, keys-8 and wallet-10. A former member pays dust to its
// own refund script, which is under the current key, and spends it together with a UTXO of the first key. That only
// takes the current key while the dust is still time-locked.
func TestExitDoesNotImplicateTheCurrentKey(t *testing.T) {
	treasury := (*world).firstAddress
	reserve := func(w *world) []byte {
		return must.Get(bitcoin.ParseAddress(bitcoin.Regtest, w.app().bonds.Reserve().Address))
	}
	tests := map[string]struct {
		oldAddress  func(*world) []byte
		isRetired   bool
		blocksEarly int
		wantKeys    []string
	}{
		"old key":                     {oldAddress: treasury, wantKeys: []string{"treasury/1"}},
		"retired key":                 {oldAddress: treasury, isRetired: true},
		"donation to a retired key":   {oldAddress: reserve, isRetired: true},
		"last block of the time lock": {oldAddress: treasury, blocksEarly: 1, wantKeys: []string{"treasury/2"}},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newBonded(t, 5)
			old := test.oldAddress(w)
			former := w.Members[4]
			w.leave(former)
			w.mine(1)
			if test.isRetired {
				w.MustDecide(keys.Name, keys.RetireProposal("treasury/1"))
			}

			refund, _ := w.market.TXO(w.status(former).OutPoint)
			own := w.market.Pay(refund.Script, 330)
			w.mine(int(w.params.Delay) - 1 - test.blocksEarly)
			bait := w.market.Pay(old, 330)
			w.mine(1)
			w.steal(own, bait)

			var got []string
			for _, spend := range w.app().wallet.UnrecognizedSpends() {
				got = append(got, spend.Key)
			}
			if !slices.Equal(got, test.wantKeys) {
				t.Errorf("keys reported as stolen = %v, want %v", got, test.wantKeys)
			}
		})
	}
}

// TestRobbedMemberIsNotAskedToPayAgain checks rule wallet-10.
func TestRobbedMemberIsNotAskedToPayAgain(t *testing.T) {
	w := newBonded(t, 2)
	victim := w.Members[0]
	w.steal(w.status(victim).OutPoint)

	w.wantStage(victim, bonds.Missing, "after the theft")
	if address := w.status(victim).DepositAddress; address != "" {
		t.Errorf("deposit address = %s, want none", address)
	}
	w.wantWait(bonds.WaitDeposit, false, "after the theft")
}

// TestPendingMemberWaitsOutATheftAlarm checks rules bonds-8, keys-8 and wallet-10. A pending member can't pay during
// the pause, so it must not be dropped for failing to. Once the key is retired, another theft from it doesn't get in
// the way.
func TestPendingMemberWaitsOutATheftAlarm(t *testing.T) {
	w := newBonded(t, 2)
	first := w.market.Pay(w.firstAddress(), 330)
	second := w.market.Pay(w.firstAddress(), 330)
	w.Rotate()
	w.mine(6)
	pendingMember := w.Admit()

	theft := w.steal(first)
	if address := w.status(pendingMember).DepositAddress; address != "" {
		t.Errorf("deposit address during the pause = %s, want none", address)
	}
	w.Run(6 * moduletest.Day)
	w.wantStage(pendingMember, bonds.Missing, "after a six-day pause")

	w.MustDecide(keys.Name, keys.RetireProposal("treasury/1"))
	w.MustDecide(wallet.Name, wallet.ResumeProposal(theft))
	w.steal(second)
	w.deposit(pendingMember)
	w.mineRounds(2)
	w.wantMember(pendingMember, true, "after its deposit")
}

// TestRequestForDonationsWarnsOfATheft checks rules bonds-9 and wallet-10.
func TestRequestForDonationsWarnsOfATheft(t *testing.T) {
	w := newBonded(t, 2)
	loot := w.market.Pay(w.firstAddress(), 330)
	w.market.SetFeeRate(bitcoin.PerVByte(100))
	w.mine(1)
	w.steal(loot)

	wait := w.wantWait(bonds.WaitReserve, true, "at 100 sat/vB")
	if !strings.Contains(wait.Until, "may be stolen") {
		t.Errorf("wait = %q, want a warning about the theft", wait.Until)
	}
}
