package signer

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"
)

// ErrNoCoins refuses an approval of a PSBT that doesn't name the order's coins (spec signer-25). It's sent to the
// proposer, so it must fit in MaxReason.
var ErrNoCoins = errors.New("an approval of a PSBT must name the order's coins from your own records " +
	`(Request.RequireCoins in Go, otherwise "coins"), or it could be paid again from other coins; ` +
	"if your orders only name payees, use Wallet.Pay")

// errOtherCoins blames the proposer's PSBT, rather than the approval.
var errOtherCoins = errors.New("the PSBT must spend exactly the order's coins")

// CheckCoins returns an error unless tx spends exactly the given coins, each as "txid:index", in any order.
func CheckCoins(tx *wire.MsgTx, coins []string) error {
	if len(coins) == 0 {
		return ErrNoCoins
	}
	isUnspent := make(map[wire.OutPoint]bool, len(coins))
	for _, text := range coins {
		coin, err := wire.NewOutPointFromString(text)
		if err != nil {
			return fmt.Errorf("parse the approval's coin %.80q: %w", text, err)
		}
		isUnspent[*coin] = true
	}

	// Versions that share a coin can't both confirm, but two can each share a different one with a third. And a
	// proposer that could add inputs would take another order's coins, leaving it unpayable (spec signer-25).
	for _, in := range tx.TxIn {
		if !isUnspent[in.PreviousOutPoint] {
			return fmt.Errorf("%w, but it spends %v", errOtherCoins, in.PreviousOutPoint)
		}
		delete(isUnspent, in.PreviousOutPoint)
	}
	if len(isUnspent) > 0 {
		return fmt.Errorf("%w, but it leaves out %d of them", errOtherCoins, len(isUnspent))
	}
	return nil
}
