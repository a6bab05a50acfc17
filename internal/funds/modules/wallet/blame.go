package wallet

import (
	"errors"
	"slices"
	"sort"

	"github.com/btcsuite/btcd/wire/v2"
)

// findBlame asks the node which output it objects to, by bisecting with probes (spec wallet-20). It returns nil if no
// single output explains the rejection, or if a call fails. It isn't cached, because the node's filters can change.
func findBlame(node Node, s submission) *wire.TxOut {
	rejected, ok := errors.AsType[rejection](s.refusal)
	if !ok || !s.isShared || !rejected.Permanent() || rejected.IsAboutVersion() {
		return nil
	}

	isAnswering := true
	getsSameAnswer := func(from, to int) bool {
		var answer rejection
		if isAnswering {
			answer, isAnswering = errors.AsType[rejection](node.Submit(probe(s.tx, from, to)))
		}
		return isAnswering && answer.Error() == rejected.Error()
	}

	// An output is only to blame if the node doesn't object to the ones before it, and does object to it alone.
	end := sort.Search(len(s.tx.TxOut), func(end int) bool { return getsSameAnswer(0, end) })
	if end > 0 && getsSameAnswer(end-1, end) {
		return s.tx.TxOut[end-1]
	}
	return nil
}

// probe returns a copy of tx that only keeps the outputs in [from, to). It spends an output that can't exist, so it can
// never be mined, but Bitcoin Core and Knots check the outputs before they notice that. Large P2WSH outputs replace the
// others, so that neither the size of the transaction nor an output's position stops being a reason to reject it.
func probe(tx *wire.MsgTx, from, to int) *wire.MsgTx {
	harmless := wire.NewTxOut(1_000_000, append([]byte{0, 32}, make([]byte, 32)...))
	masked := tx.Copy()
	masked.TxIn[0].PreviousOutPoint.Index = wire.MaxPrevOutIndex
	masked.TxOut = slices.Repeat([]*wire.TxOut{harmless}, len(tx.TxOut))
	copy(masked.TxOut[from:], tx.TxOut[from:to])
	return masked
}
