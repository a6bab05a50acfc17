package wallet

import (
	"testing"

	"github.com/btcsuite/btcd/wire/v2"
)

// TestReplacementIsComparedForEveryPayee checks rule wallet-16: a pause holds back a replacement that pays anyone more.
func TestReplacementIsComparedForEveryPayee(t *testing.T) {
	paying := func(payees string) Attempt { // each letter is an output
		tx := wire.NewMsgTx(3)
		for _, payee := range []byte(payees) {
			tx.AddTxOut(wire.NewTxOut(1000, []byte{payee}))
		}
		return Attempt{Tx: tx}
	}
	for payees, want := range map[string]bool{
		"cbaa": false, "ac": false, "xbc": true, "axc": true, "abx": true, "bcb": true, "aaa": true,
	} {
		if got := paying(payees).paysMoreThan(paying("abca")); got != want {
			t.Errorf("paying %s is more than paying abca = %t, want %t", payees, got, want)
		}
	}
}
