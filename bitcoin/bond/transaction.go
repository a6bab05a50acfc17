package bond

import (
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// MaxDonations is the maximum number of donations spent by one bond transaction.
const MaxDonations = 16

// ErrTransaction means a bond transaction's inputs are invalid.
var ErrTransaction = errors.New("invalid bond transaction")

// A State describes a bond transaction's outputs: the state output, followed by the bonds and then the refunds.
type State struct {
	Descriptor *Descriptor
	TxID       chainhash.Hash

	// Reserve is the value of the state output, which is the fee reserve.
	Reserve bitcoin.Sat
}

// OutPoint returns the state output. As long as it's unspent, s is the federation's latest state.
func (s *State) OutPoint() wire.OutPoint { return wire.OutPoint{Hash: s.TxID} }

// BondOutPoint returns the output for Descriptor.Bonds[i].
func (s *State) BondOutPoint(i int) wire.OutPoint {
	return wire.OutPoint{Hash: s.TxID, Index: uint32(1 + i)}
}

// A Donation is an output locked with [Federation.DonationLock].
type Donation struct {
	OutPoint wire.OutPoint
	Value    bitcoin.Sat

	// Key is the treasury key that the donation was paid to.
	Key bitcoin.PublicKey
}

// Layout reads or writes the donation. It's for packages in this module that embed it in their own encodings.
func (d *Donation) Layout(c *codec.Codec) {
	bitcoin.LayoutOutPoint(c, &d.OutPoint)
	codec.Int(c, 8, &d.Value)
	c.Fixed(d.Key[:])
}

// A UTXO is an input or output of a bond transaction.
type UTXO struct {
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Lock     Lock
}

// A Transaction specifies everything about a bond transaction except its fee and version.
type Transaction struct {
	// Previous is the state being spent, or nil for the first bond transaction.
	Previous   *State
	Descriptor *Descriptor
	Donations  []Donation
}

// Inputs returns a bond transaction's inputs, in order: the previous state output, the previous bonds that aren't
// released, the deposits for new bonds, and the donations.
func (f *Federation) Inputs(t Transaction) []UTXO {
	var inputs []UTXO
	var previousBonds []Bond
	if t.Previous != nil {
		previousBonds = t.Previous.Descriptor.Bonds
		outputs := f.Outputs(t.Previous)
		inputs = append(inputs, outputs[0])
		for i, b := range previousBonds {
			if t.Descriptor.spends(b) {
				inputs = append(inputs, outputs[1+i])
			}
		}
	}

	for _, b := range t.Descriptor.Bonds {
		if !slices.Contains(previousBonds, b) {
			lock := f.DepositLock(b.Deposit.Key, b.BondKey)
			inputs = append(inputs, UTXO{OutPoint: b.Deposit.OutPoint, Value: b.Value + f.Terms.EntryFee, Lock: lock})
		}
	}
	for _, d := range t.Donations {
		inputs = append(inputs, UTXO{OutPoint: d.OutPoint, Value: d.Value, Lock: f.DonationLock(d.Key)})
	}
	return inputs
}

// Outputs returns a bond transaction's outputs, in order: the state output, the bonds and the refunds. A refund is
// omitted if it would be dust after deducting the penalty.
//
// Refunds are locked like bonds. If a refund paid an ordinary address, its owner could pin the bond transaction by
// attaching a child with a low fee rate, making fee bumps expensive (BIP 125, rule 3).
func (f *Federation) Outputs(s *State) []UTXO {
	var outputs []UTXO
	add := func(value bitcoin.Sat, lock Lock) {
		outPoint := wire.OutPoint{Hash: s.TxID, Index: uint32(len(outputs))}
		outputs = append(outputs, UTXO{OutPoint: outPoint, Value: value, Lock: lock})
	}

	state := f.stateLock(s.Descriptor)
	add(s.Reserve, state)
	for _, b := range s.Descriptor.Bonds {
		add(b.Value, f.bondLock(state, b.BondKey))
	}
	for _, r := range s.Descriptor.Refunds {
		if value := f.Terms.Repayment(r); value > 0 {
			add(value, f.bondLock(state, r.BondKey))
		}
	}
	return outputs
}

// Measure returns the fee reserve that a bond transaction would leave before paying its fee, and its weight once
// signed. It's much faster than [Builder.Build], but doesn't validate anything.
func (f *Federation) Measure(t Transaction) (reserve bitcoin.Sat, weight bitcoin.Weight) {
	inputs := f.Inputs(t)
	outputs := f.Outputs(&State{Descriptor: t.Descriptor})

	// The weight only depends on the number of inputs and the output sizes, so there's no need to derive the scripts.
	skeleton := wire.MsgTx{TxIn: make([]*wire.TxIn, len(inputs))}
	const p2trSize = 34
	taproot := &wire.TxOut{PkScript: make([]byte, p2trSize)}
	for _, in := range inputs {
		reserve += in.Value
	}
	for _, out := range outputs {
		reserve -= out.Value
		skeleton.AddTxOut(taproot)
	}
	return reserve, bitcoin.SignedWeight(&skeleton)
}

// maxScripts is the size at which a Builder clears its script cache. Even the largest bond transaction has fewer.
const maxScripts = 1024

// A Builder builds bond transactions. It caches the scripts it derives, so rebuilding a transaction doesn't need any
// elliptic curve arithmetic. It's not safe for concurrent use.
type Builder struct {
	federation *Federation
	scripts    deriver
}

// NewBuilder returns a Builder for the federation's bond transactions.
func (f *Federation) NewBuilder() *Builder { return &Builder{f, make(deriver)} }

// Build returns the unsigned bond transaction and the scripts it spends, in input order. The fee comes out of the fee
// reserve. The caller must not modify the scripts. Errors wrap [ErrDescriptor] or [ErrTransaction].
func (b *Builder) Build(t Transaction, version int32, fee bitcoin.Sat) (*wire.MsgTx, []Output, error) {
	f := b.federation
	if len(b.scripts) >= maxScripts {
		clear(b.scripts)
	}

	var previous *Descriptor
	if t.Previous != nil {
		previous = t.Previous.Descriptor
	}
	if err := f.checkDescriptor(previous, t.Descriptor); err != nil {
		return nil, nil, err
	}
	inputs := f.Inputs(t)
	if err := checkInputs(inputs); err != nil {
		return nil, nil, err
	}
	reserve, _ := f.Measure(t)
	if fee < 0 || reserve-fee < bitcoin.P2TR.Dust() {
		return nil, nil, fmt.Errorf("%w: fee reserve of %v cannot cover a fee of %v", ErrTransaction, reserve, fee)
	}

	tx := wire.NewMsgTx(version)
	var spent []Output
	for _, in := range inputs {
		script, err := b.scripts.output(in.Lock)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: input %v: %w", ErrTransaction, in.OutPoint, err)
		}
		spent = append(spent, script)
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: in.OutPoint, Sequence: bitcoin.Sequence})
	}
	for _, out := range f.Outputs(&State{Descriptor: t.Descriptor, Reserve: reserve - fee}) {
		script, err := b.scripts.output(out.Lock)
		if err != nil {
			return nil, nil, descriptorErrorf("output %d: %w", out.OutPoint.Index, err)
		}
		tx.AddTxOut(wire.NewTxOut(int64(out.Value), script.Script))
	}
	return tx, spent, nil
}

func checkInputs(inputs []UTXO) error {
	var total bitcoin.Sat
	seen := make(map[wire.OutPoint]bool, len(inputs))
	for _, in := range inputs {
		if seen[in.OutPoint] {
			return fmt.Errorf("%w: spends %v twice", ErrTransaction, in.OutPoint)
		}
		if in.Lock.Key == (bitcoin.PublicKey{}) {
			return fmt.Errorf("%w: input %v has no treasury key", ErrTransaction, in.OutPoint)
		}
		if !in.Value.Valid() || total+in.Value > bitcoin.MaxMoney {
			return fmt.Errorf("%w: input %v has invalid amount %v", ErrTransaction, in.OutPoint, in.Value)
		}

		seen[in.OutPoint] = true
		total += in.Value
	}
	return nil
}
