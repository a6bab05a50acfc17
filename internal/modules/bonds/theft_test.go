package bonds_test

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/test/sim/market"
	"github.com/frostfed/frostfed/test/testutil/must"
)

// steal mines a transaction that spends UTXOs without the members' approval, and returns its txid.
func (w *world) steal(utxos ...wire.OutPoint) chainhash.Hash {
	w.t.Helper()
	tx := w.market.Spend(utxos, market.Output(market.Script("thief"), 330))
	w.mineTx(w.market.Trust(tx))
	return tx.TxHash()
}

// TestExitDoesNotImplicateTheCurrentKey checks rules B6, K8 and W10. A former member pays dust to its own refund
// script, which is under the current key, and spends it together with a UTXO of the first key. That only takes the
// current key while the dust is still time-locked.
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
			for _, spend := range w.app().wallet.UnknownSpends() {
				got = append(got, spend.Key)
			}
			if !slices.Equal(got, test.wantKeys) {
				t.Errorf("keys reported as stolen = %v, want %v", got, test.wantKeys)
			}
		})
	}
}
