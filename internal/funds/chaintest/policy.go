package chaintest

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

// testRelayPolicy checks that the backend reports EnforcesTRUC correctly and, if it's true, that the node follows
// Bitcoin Core 28's relay policy.
func (s *suite) testRelayPolicy(t *testing.T) {
	backend := s.Backend
	if verified, ok := backend.(*chain.Verified); ok {
		backend = verified.HeaderSource
	}

	var policy chain.RelayPolicy
	if relayer, ok := backend.(chain.Relayer); ok {
		policy = must(relayer.RelayPolicy(testContext(t), 3))(t)
	}
	if policy.EnforcesTRUC != s.EnforcesTRUC {
		t.Fatalf("EnforcesTRUC = %v, want %v", policy.EnforcesTRUC, s.EnforcesTRUC)
	}

	if s.EnforcesTRUC {
		t.Run("TRUC limits", s.testTRUCLimits)
		t.Run("sibling eviction", s.testSiblingEviction)
		t.Run("replacement pays for descendants", s.testPinnedReplacement)
		t.Run("replacement without a signal", s.testFullRBF)
		t.Run("anchor and relative lock", s.testAnchor)
	}
}

// truc is like spend, but builds a version 3 transaction.
func truc(t *testing.T, c utxo, fee int64, outs ...*wire.TxOut) *wire.MsgTx {
	t.Helper()
	tx := spend(t, c, fee, outs...)
	tx.Version = 3
	return sign(t, tx, c)
}

// padding returns count outputs of 43 vB each. Without extra outputs, a transaction built by spend is 111 vB.
func padding(count int) []*wire.TxOut {
	return slices.Repeat([]*wire.TxOut{wire.NewTxOut(1_000_000, Script())}, count)
}

func outputOf(tx *wire.MsgTx, index int) utxo {
	return utxo{OutPoint: outpoint(tx, uint32(index)), TxOut: *tx.TxOut[index]}
}

// wantMined mines a block and checks that it contains exactly the given transactions.
func (s *suite) wantMined(t *testing.T, want ...*wire.MsgTx) {
	t.Helper()
	got := must(s.Backend.Block(testContext(t), s.mine(t, 1)[0]))(t).Transactions[1:]
	if !slices.EqualFunc(got, want, func(a, b *wire.MsgTx) bool { return a.TxHash() == b.TxHash() }) {
		t.Errorf("the block's %d transactions don't match the %d expected", len(got), len(want))
	}
}

func (s *suite) testTRUCLimits(t *testing.T) {
	c := s.mature(t)
	s.wantRejected(t, truc(t, c, 20_000, padding(230)...), chain.RejectNonstandard) // 10,001 vB
	parent := truc(t, c, 20_000, padding(229)...)
	s.submit(t, parent)

	change := outputOf(parent, 229)
	s.wantRejected(t, spend(t, change, 2000), chain.RejectChainLimit)
	s.wantRejected(t, truc(t, change, 2000, padding(21)...), chain.RejectChainLimit) // 1,014 vB
	child := truc(t, change, 2000, padding(20)...)
	s.submit(t, child)
	s.wantRejected(t, truc(t, outputOf(child, 0), 2000), chain.RejectChainLimit)
	s.wantMined(t, parent, child)

	ordinary := spend(t, outputOf(child, 0), 2000)
	s.submit(t, ordinary)
	s.wantRejected(t, truc(t, outputOf(ordinary, 0), 2000), chain.RejectChainLimit)
	s.wantMined(t, ordinary)
}

// tooLittleToReplace returns the highest fee at which a 111 vB transaction can't evict transactions that pay evicted.
func (s *suite) tooLittleToReplace(evicted int64) int64 {
	const weight = 4 * 111
	return evicted + int64(s.MinIncrement.Fee(weight)) - 1
}

func (s *suite) testSiblingEviction(t *testing.T) {
	parent := truc(t, s.mature(t), 2000, padding(1)...)
	s.submit(t, parent)
	s.submit(t, truc(t, outputOf(parent, 0), 2000))

	// The sibling must cover the evicted child's fee, plus the increment for its own 111 vB.
	s.wantRejected(t, truc(t, outputOf(parent, 1), s.tooLittleToReplace(2000)), chain.RejectConflict)
	sibling := truc(t, outputOf(parent, 1), 2111)
	s.submit(t, sibling)
	s.wantMined(t, parent, sibling)
}

func (s *suite) testPinnedReplacement(t *testing.T) {
	c := s.mature(t)
	parent := truc(t, c, 1000)
	pin := truc(t, outputOf(parent, 0), 9000, padding(20)...)
	s.submit(t, parent)
	s.submit(t, pin)

	// The replacement must cover the fees of both parent and child, plus the increment for its own 111 vB.
	s.wantRejected(t, truc(t, c, s.tooLittleToReplace(10_000)), chain.RejectConflict)
	replacement := truc(t, c, 10_111)
	if err := s.Backend.Test(testContext(t), replacement); err != nil {
		t.Errorf("test a replacement that pays for parent, child and itself: %v", err)
	}
	s.wantRejected(t, truc(t, c, s.tooLittleToReplace(10_000)), chain.RejectConflict) // neither check evicted anything
	s.submit(t, replacement)
	s.wantMined(t, replacement)
}

func (s *suite) testFullRBF(t *testing.T) {
	c := s.mature(t)
	final := spend(t, c, 1000)
	final.TxIn[0].Sequence = wire.MaxTxInSequenceNum
	s.submit(t, sign(t, final, c))
	replacement := spend(t, c, 2000)
	s.submit(t, replacement)
	s.wantMined(t, replacement)
}

func (s *suite) testAnchor(t *testing.T) {
	c := s.mature(t)
	s.wantRejected(t, truc(t, c, 1000, wire.NewTxOut(239, txscript.PayToAnchorScript)), chain.RejectNonstandard)
	parent := truc(t, c, 1000, wire.NewTxOut(240, txscript.PayToAnchorScript))
	s.submit(t, parent)

	// The child spends the anchor without a witness and pays its fee from the parent's change.
	anchor, change := outputOf(parent, 0), outputOf(parent, 1)
	child := truc(t, change, 1000)
	child.AddTxIn(wire.NewTxIn(&anchor.OutPoint, nil, nil))
	prevouts := txscript.NewMultiPrevOutFetcher(map[wire.OutPoint]*wire.TxOut{
		anchor.OutPoint: &anchor.TxOut,
		change.OutPoint: &change.TxOut,
	})
	child.TxIn[0].Witness = must(txscript.TaprootWitnessSignature(child, txscript.NewTxSigHashes(child, prevouts), 0,
		change.Value, change.PkScript, txscript.SigHashDefault, minerKey()))(t)
	s.submit(t, child)
	s.wantMined(t, parent, child)

	locked := truc(t, outputOf(child, 0), 1000)
	locked.TxIn[0].Sequence = 2
	sign(t, locked, outputOf(child, 0))
	s.wantRejected(t, locked, chain.RejectNotFinal)
	s.wantMined(t)
	s.submit(t, locked)
	s.wantMined(t, locked)
}
