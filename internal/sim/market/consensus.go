package market

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

const coinbaseMaturity = 100

// Reasons a transaction can't go into the next block. The messages match Bitcoin Core's.
var (
	ErrInvalid       = errors.New("bad-txns")
	ErrMissingInputs = errors.New("bad-txns-inputs-missingorspent")
	ErrImmature      = errors.New("bad-txns-premature-spend-of-coinbase")
	ErrNotFinal      = errors.New("non-final")
	ErrSequenceLock  = errors.New("non-BIP68-final")
	ErrScript        = errors.New("mandatory-script-verify-flag-failed")
)

// validate checks a transaction against the consensus rules for the next block, except for its scripts. Its inputs may
// only be unconfirmed if allowUnconfirmed is true. The result contains a copy of the transaction.
func (m *Market) validate(tx *wire.MsgTx, allowUnconfirmed bool) (*entry, error) {
	wrapped := btcutil.NewTx(tx.Copy())
	if err := blockchain.CheckTransactionSanity(wrapped); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if !m.isFinal(tx) {
		return nil, ErrNotFinal
	}

	e := &entry{tx: wrapped.MsgTx(), id: *wrapped.Hash(), size: Size(tx)}
	for _, in := range tx.TxIn {
		txo, ok := m.txos[in.PreviousOutPoint]
		if !ok && allowUnconfirmed {
			txo, ok = m.pool.output(in.PreviousOutPoint, m.Height()+1)
		}
		if !ok || txo.SpentAt != 0 {
			return nil, fmt.Errorf("%w: %v", ErrMissingInputs, in.PreviousOutPoint)
		}
		if txo.Coinbase && m.Height()+1 < txo.Height+coinbaseMaturity {
			return nil, ErrImmature
		}
		if tx.Version >= 2 && m.isLocked(in.Sequence, txo.Height) {
			return nil, ErrSequenceLock
		}

		e.prevouts = append(e.prevouts, Output(txo.Script, txo.Value))
		e.fee += txo.Value
	}

	for _, out := range tx.TxOut {
		e.fee -= bitcoin.Sat(out.Value)
	}
	if e.fee < 0 {
		return nil, fmt.Errorf("%w-in-belowout: by %v", ErrInvalid, -e.fee)
	}
	return e, nil
}

// isFinal reports whether a transaction's lock time allows it in the next block.
func (m *Market) isFinal(tx *wire.MsgTx) bool {
	now := int64(m.Height()) + 1
	if tx.LockTime >= txscript.LockTimeThreshold {
		now = m.medianTime(m.Height())
	}

	// The lock time applies only if some input has a sequence number below the maximum.
	for _, in := range tx.TxIn {
		if in.Sequence != wire.MaxTxInSequenceNum {
			return int64(tx.LockTime) < now
		}
	}
	return true
}

// isLocked reports whether an input's relative lock keeps it out of the next block (BIP 68).
func (m *Market) isLocked(sequence uint32, since bitcoin.Height) bool {
	delay := int64(sequence & wire.SequenceLockTimeMask)
	switch {
	case sequence&wire.SequenceLockTimeDisabled != 0:
		return false
	case sequence&wire.SequenceLockTimeIsSeconds != 0:
		// The delay counts from the median time of the block before the one containing the spent output.
		elapsed := m.medianTime(m.Height()) - m.medianTime(max(since, 1)-1)
		return elapsed < delay<<wire.SequenceLockTimeGranularity
	}
	return int64(m.Height()+1-since) < delay
}

// verify executes a transaction's scripts if the market is configured to. Third parties don't have keys, so inputs that
// spend their outputs always pass.
func (m *Market) verify(e *entry) error {
	if !m.cfg.VerifyScripts || m.trusted[e.id] || m.trusted[e.tx.WitnessHash()] {
		return nil
	}

	prevouts := txscript.NewMultiPrevOutFetcher(nil)
	for i, in := range e.tx.TxIn {
		prevouts.AddPrevOut(in.PreviousOutPoint, e.prevouts[i])
	}
	hashes := txscript.NewTxSigHashes(e.tx, prevouts)

	for i, prevout := range e.prevouts {
		if string(prevout.PkScript) == anchorScript || string(prevout.PkScript) == string(fundingScript) {
			continue
		}
		engine, err := txscript.NewEngine(
			prevout.PkScript, e.tx, i, txscript.StandardVerifyFlags, nil, hashes, prevout.Value, prevouts)
		if err == nil {
			err = engine.Execute()
		}
		if err != nil {
			return fmt.Errorf("%w: input %d: %w", ErrScript, i, err)
		}
	}

	m.trusted[e.tx.WitnessHash()] = true
	return nil
}

// Size returns the virtual size of a transaction in vB.
func Size(tx *wire.MsgTx) int64 {
	return bitcoin.Weight(3*tx.SerializeSizeStripped() + tx.SerializeSize()).VBytes()
}
