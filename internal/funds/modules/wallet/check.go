package wallet

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
)

const (
	// MaxTRUCWeight is the maximum weight of a version 3 transaction: 10,000 vB (BIP 431).
	MaxTRUCWeight bitcoin.Weight = 4 * 10_000

	// FirstWeight is the recommended maximum weight of a payment's first attempt: 9,000 vB. This leaves room for fee
	// bumps to add inputs.
	FirstWeight bitcoin.Weight = 4 * 9_000

	// Sequence is the nSequence of every input in an attempt. It signals RBF (BIP 125).
	Sequence = bitcoin.Sequence

	// MaxNoteSize is the maximum size of Attempt.Note in bytes.
	MaxNoteSize = 64 << 10
)

const (
	// minTxSize is the minimum size of a transaction that nodes will relay, in bytes and excluding witnesses.
	minTxSize = 65

	// maxTweaks is the maximum number of tweaks per input: one for each derivation step, plus the Taproot tweak.
	maxTweaks = bitcoin.MaxDepth + 1

	// changeWeight is the weight of a Taproot output.
	changeWeight bitcoin.Weight = 4 * (8 + 1 + 34)

	// anchorDust is the dust limit of a pay-to-anchor output.
	anchorDust bitcoin.Sat = 240
)

// Errors for invalid attempts.
var (
	ErrForm     = errors.New("wallet: malformed or non-standard transaction")
	ErrInput    = errors.New("wallet: bad input")
	ErrReserved = errors.New("wallet: the UTXO is reserved")
	ErrImmature = errors.New("wallet: the UTXO has too few confirmations")
	ErrConflict = errors.New("wallet: the attempt does not spend the conflict input")
	ErrOutput   = errors.New("wallet: bad output")
	ErrFee      = errors.New("wallet: bad fee")
)

// checkAttempt returns an error if a can't be added to p (spec wallet-12). Even if the owning module has a bug, an
// attempt that passes is standard, conflicts with the payment's other attempts, and doesn't spend UTXOs that belong to
// another owner or payment.
func (m *Module) checkAttempt(p Payment, a Attempt) error {
	if len(p.Attempts) >= MaxAttempts {
		return fmt.Errorf("%w: payment %d has %d", ErrTooManyAttempts, p.ID, MaxAttempts)
	}
	if err := checkShape(a); err != nil {
		return err
	}
	if err := m.checkInputs(p, a); err != nil {
		return err
	}
	if err := m.checkOutputs(p.Owner, a); err != nil {
		return err
	}
	if err := m.checkStandard(a); err != nil {
		return err
	}
	if a.Cancels && (len(p.Attempts) == 0 || a.cost() != a.Fee()) {
		return fmt.Errorf("%w: a cancellation must replace an attempt and have no payees", ErrOutput)
	}
	return m.checkFee(p, a)
}

// checkShape validates an attempt's structure. All other functions assume that this check has passed.
func checkShape(a Attempt) error {
	if !a.isComplete() {
		return fmt.Errorf("%w: missing inputs or outputs", ErrForm)
	}

	seen := make(map[wire.OutPoint]bool, len(a.Inputs))
	var in, out bitcoin.Sat
	for i, input := range a.Inputs {
		txIn := a.Tx.TxIn[i]
		in += input.Value
		switch {
		case input.OutPoint != txIn.PreviousOutPoint || seen[input.OutPoint]:
			return fmt.Errorf("%w: input %d is out of order or duplicated", ErrInput, i)
		case input.Value < 0 || input.Value > bitcoin.MaxMoney || in > bitcoin.MaxMoney:
			return fmt.Errorf("%w: input %d has an out-of-range value", ErrInput, i)
		case len(txIn.SignatureScript) > 0 || len(txIn.Witness) > 0:
			return fmt.Errorf("%w: input %d has a signature script or a witness", ErrInput, i)
		case len(input.Tweaks) > maxTweaks || len(input.Tweaks) != len(input.XOnly):
			return fmt.Errorf("%w: input %d has bad tweaks", ErrInput, i)
		}
		seen[input.OutPoint] = true
	}

	for i, txOut := range a.Tx.TxOut {
		value := bitcoin.Sat(txOut.Value)
		out += value
		if value < 0 || value > bitcoin.MaxMoney || out > in {
			return fmt.Errorf("%w: output %d takes the total above the input value of %v", ErrOutput, i, in)
		}
	}
	return nil
}

// isComplete reports whether the attempt has a transaction with at least one output, no nil inputs or outputs, and an
// Input describing each of its inputs.
func (a Attempt) isComplete() bool {
	if a.Tx == nil || len(a.Tx.TxOut) == 0 || len(a.Inputs) != len(a.Tx.TxIn) {
		return false
	}
	return !slices.Contains(a.Tx.TxIn, nil) && !slices.Contains(a.Tx.TxOut, nil)
}

// checkInputs checks that p may spend all of a's inputs, and that one of them is the conflict input. Every attempt of a
// payment spends that input, so at most one of them can confirm (spec wallet-2).
func (m *Module) checkInputs(p Payment, a Attempt) error {
	hasConflict := false
	for _, in := range a.Inputs {
		if err := m.checkInput(p, in); err != nil {
			return err
		}
		hasConflict = hasConflict || in.OutPoint == p.Conflict
	}
	if !hasConflict {
		return ErrConflict
	}
	return nil
}

// checkInput checks that in matches one of the owner's UTXOs, and that the UTXO is available to p (spec wallet-2,
// wallet-3).
func (m *Module) checkInput(p Payment, in Input) error {
	utxo, isTracked := m.chain.Output(in.OutPoint)
	if !isTracked || utxo.IsSpent() || utxo.Owner != p.Owner {
		return fmt.Errorf("%w: %v is not a confirmed, unspent UTXO of %s", ErrInput, in.OutPoint, p.Owner)
	}
	if utxo.Value != in.Value || utxo.Key != in.Key || !bytes.Equal(utxo.Script, in.Script) {
		return fmt.Errorf("%w: %v has a different value, script or key in the chain", ErrInput, in.OutPoint)
	}
	if _, isLive := m.chain.Key(in.Key); !isLive {
		return fmt.Errorf("%w: %v is not at a live key", ErrInput, in.OutPoint)
	}

	holders := m.reserved[in.OutPoint]
	if slices.Contains(holders, p.ID) {
		return nil // An earlier attempt of p already reserved it.
	}

	// An input at a retired key can be free even though an older payment still lists it (see releasesEarly). Only a new
	// payment's first attempt may take such an input; fee bumps and other replacements may not.
	if m.isReserved(utxo) || (len(holders) > 0 && len(p.Attempts) > 0) {
		return fmt.Errorf("%w: %v is an input of payment %d", ErrReserved, in.OutPoint, holders[len(holders)-1])
	}
	if !m.IsMature(utxo) {
		return fmt.Errorf("%w: %v has depth %d", ErrImmature, in.OutPoint, m.chain.Depth(utxo.Height))
	}
	return nil
}

func (m *Module) checkOutputs(owner string, a Attempt) error {
	scripts := make(map[string]bool, len(a.Tx.TxOut))
	for i, out := range a.Tx.TxOut {
		dust, err := dustLimit(out.PkScript)
		if err != nil {
			return fmt.Errorf("%w: output %d: %w", ErrOutput, i, err)
		}
		if bitcoin.Sat(out.Value) < dust {
			return fmt.Errorf("%w: output %d is below the dust limit of %v", ErrOutput, i, dust)
		}
		scripts[string(out.PkScript)] = true
	}

	for _, change := range a.Change {
		_, isLive := m.chain.Key(change.Key)
		isTaprootOutput := scripts[string(change.Script)] && txscript.IsPayToTaproot(change.Script)
		if !isTaprootOutput || !isLive || change.Owner != owner {
			return fmt.Errorf("%w: change must be a Taproot output to a live key of %s", ErrOutput, owner)
		}
	}
	return nil
}

// dustLimit is like bitcoin.DustLimit, but also accepts the standard outputs that don't pay anyone: data and anchors
// (BIP 433).
func dustLimit(script []byte) (bitcoin.Sat, error) {
	switch {
	case txscript.IsNullData(script):
		return 0, nil
	case bytes.Equal(script, txscript.PayToAnchorScript):
		return anchorDust, nil
	}
	return bitcoin.DustLimit(script)
}

func (m *Module) checkStandard(a Attempt) error {
	weight := a.Weight()
	version := a.Tx.Version
	switch {
	case version != m.Version(weight):
		return fmt.Errorf("%w: version %d", ErrForm, version)
	case weight > bitcoin.MaxStandardWeight:
		return fmt.Errorf("%w: %d vB is too large", ErrForm, weight.VBytes())
	case a.Tx.SerializeSizeStripped() < minTxSize:
		return fmt.Errorf("%w: smaller than %d bytes", ErrForm, minTxSize)
	case len(a.Note) > MaxNoteSize || len(encodeAttempt(a)) > blobmap.MaxValueSize:
		return fmt.Errorf("%w: too large to store with its inputs and note", ErrForm)
	case slices.ContainsFunc(a.Tx.TxIn, func(in *wire.TxIn) bool { return in.Sequence != Sequence }):
		return fmt.Errorf("%w: an input has a sequence number other than %#x", ErrForm, Sequence)
	case a.Tx.LockTime > uint32(m.chain.MaxHeight()):
		return fmt.Errorf("%w: lock time is in the future", ErrForm)
	}
	return nil
}

func (m *Module) checkFee(p Payment, a Attempt) error {
	fee := a.Fee()
	weight := a.Weight()
	feeMax := m.chain.FeeMax()
	if minFee := bitcoin.LowestFeeRate.Fee(weight); fee < minFee {
		return fmt.Errorf("%w: the minimum relay fee is %v, but the transaction pays %v", ErrFee, minFee, fee)
	}
	// The fee may exceed fee_max for two reasons. First, a cancellation also has to cover the entire fee of the
	// transaction it replaces (BIP 125). Second, the owner omits a change output that would be dust, so the miner gets
	// both its value and the fee budgeted for its weight.
	if fee > p.outbidFee+plusDustChange(feeMax.Fee(weight+changeWeight)) {
		return fmt.Errorf("%w: %v for %d vB exceeds the fee_max of %v", ErrFee, fee, weight.VBytes(), feeMax)
	}
	return nil
}

// plusDustChange returns an upper bound on fee after the owner adds change that would have been dust.
func plusDustChange(fee bitcoin.Sat) bitcoin.Sat { return fee + bitcoin.P2TR.Dust() }
