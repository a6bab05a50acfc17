package bond

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A Verified is a bond transaction that [Federation.Verify] found in the chain.
type Verified struct {
	State
	Height bitcoin.Height
	Fee    bitcoin.Sat

	// Joined lists the new bonds. For each one, the transaction spends the deposit and creates the bond.
	Joined []Bond

	// Released lists the previous bonds that the transaction doesn't spend.
	Released []Release
}

// A Release is a bond that a bond transaction leaves unspent for its owner to withdraw.
type Release struct {
	Bond
	OutPoint wire.OutPoint

	// HasExited is true if the proof shows that the owner withdrew the bond. Otherwise the output should be unspent,
	// which only a Bitcoin node can confirm. If it was spent without such a proof, it may have been spent with the
	// federation's key.
	HasExited bool
}

// Verify checks a federation's history from its first bond transaction, using only block headers (spec bonds-7). Every
// bond transaction must have [Confirmations] confirmations.
//
// If a history passes, every bond it lists was created with the stated value, owner and delay, from a deposit by the
// same owner. Verify can't show that the history is complete. To check that, ask a Bitcoin node whether the last
// [State.OutPoint] is unspent.
//
// Errors wrap [ErrProof], [ErrInclusion], [ErrDescriptor] or [ErrTransaction].
func (f *Federation) Verify(proofs []*Proof, headers Headers) ([]Verified, error) {
	if len(proofs) == 0 {
		return nil, fmt.Errorf("%w: history is empty", ErrProof)
	}
	if err := f.checkEndorsements(proofs[0]); err != nil {
		return nil, err
	}

	var history []Verified
	var previous *State
	committees := make(map[bitcoin.PublicKey]uint32) // the committee that generated each key
	for i, p := range proofs {
		v, err := f.verifyTransaction(previous, p, headers)
		if err != nil {
			return nil, fmt.Errorf("bond transaction %d: %w", i, err)
		}

		d := p.Descriptor
		if number, ok := committees[d.Key]; ok && number != d.Committee {
			return nil, fmt.Errorf("bond transaction %d: %w", i, descriptorErrorf("reuses committee %d's key", number))
		}
		committees[d.Key] = d.Committee

		history = append(history, v)
		previous = &v.State
	}
	return history, nil
}

// Endorsers returns how many founders must endorse the first descriptor: two-thirds, rounded up.
func (f *Federation) Endorsers() int { return (2*len(f.Founders) + 2) / 3 }

// checkEndorsements checks that enough distinct founders signed the first proof's descriptor. The charter predates
// every treasury key, so without this check anyone could start a fake history from a genuine charter (spec bonds-7).
func (f *Federation) checkEndorsements(p *Proof) error {
	hash := p.Descriptor.Hash()
	founders := make(map[int]bool)
	for _, e := range p.Endorsements {
		if founders[e.Founder] || !f.IsEndorsed(hash, e) {
			return fmt.Errorf("%w: duplicate or invalid endorsement from founder %d", ErrProof, e.Founder)
		}
		founders[e.Founder] = true
	}

	if need := max(1, f.Endorsers()); len(founders) < need {
		return fmt.Errorf("%w: first descriptor has %d endorsements, but needs %d", ErrProof, len(founders), need)
	}
	return nil
}

// verifyTransaction rebuilds the transaction the way the members did, and compares it with the one in the block.
func (f *Federation) verifyTransaction(previous *State, p *Proof, headers Headers) (Verified, error) {
	tx, err := p.Inclusion.verify(headers)
	if err != nil {
		return Verified{}, err
	}
	if len(tx.TxOut) == 0 || len(p.Donations) > MaxDonations {
		return Verified{}, fmt.Errorf("%w: no outputs or too many donations", ErrProof)
	}

	t := Transaction{Previous: previous, Descriptor: p.Descriptor, Donations: p.Donations}
	reserve, _ := f.Measure(t)
	state := State{Descriptor: p.Descriptor, TxID: tx.TxHash(), Reserve: bitcoin.Sat(tx.TxOut[0].Value)}
	v := Verified{State: state, Height: p.Inclusion.Height, Fee: reserve - state.Reserve}

	want, scripts, err := f.NewBuilder().Build(t, tx.Version, v.Fee)
	if err != nil {
		return Verified{}, err
	}
	if want.TxHash() != v.TxID {
		return Verified{}, fmt.Errorf("%w: transaction %v does not match the descriptor", ErrProof, v.TxID)
	}
	if err := checkSignatures(tx, f.Inputs(t), scripts); err != nil {
		return Verified{}, err
	}

	v.Joined = slices.Clone(p.Descriptor.Bonds)
	if previous != nil {
		isCarried := func(b Bond) bool { return slices.Contains(previous.Descriptor.Bonds, b) }
		v.Joined = slices.DeleteFunc(v.Joined, isCarried)
	}
	v.Released, err = f.verifyExits(previous, p, headers)
	return v, err
}

// checkSignatures verifies that a transaction from a block spends outputs with the expected scripts and values. A
// SIGHASH_DEFAULT signature commits to the scripts and values of all inputs (BIP 341). Since the block is valid, each
// signature is valid for the real spent outputs. If it's also valid for the expected outputs, they must be the same.
func checkSignatures(tx *wire.MsgTx, inputs []UTXO, scripts []Output) error {
	prevouts := make([]*wire.TxOut, len(inputs))
	for i, in := range tx.TxIn {
		if len(in.Witness) != 1 || len(in.Witness[0]) != schnorr.SignatureSize {
			return fmt.Errorf("%w: input %d is not a key-path spend with SIGHASH_DEFAULT", ErrProof, i)
		}
		prevouts[i] = wire.NewTxOut(int64(inputs[i].Value), scripts[i].Script)
	}

	if err := bitcoin.Verify(tx, prevouts); err != nil {
		return fmt.Errorf("%w: %w", ErrProof, err)
	}
	return nil
}

// verifyExits returns the bonds that a transaction releases, marking those that the proof shows their owners spent.
func (f *Federation) verifyExits(previous *State, p *Proof, headers Headers) ([]Release, error) {
	released := Transaction{Previous: previous, Descriptor: p.Descriptor}.Released()
	for i, exit := range p.Exits {
		tx, err := exit.verify(headers)
		if err != nil {
			return nil, fmt.Errorf("exit %d: %w", i, err)
		}
		j := slices.IndexFunc(released, func(r Release) bool { return !r.HasExited && f.IsExit(tx, previous, r) })
		if j < 0 {
			return nil, fmt.Errorf("%w: %v is not the exit of a released bond", ErrProof, tx.TxHash())
		}
		released[j].HasExited = true
	}
	return released, nil
}

// Released returns the previous state's bonds that the transaction doesn't spend.
func (t Transaction) Released() []Release {
	if t.Previous == nil {
		return nil
	}

	var released []Release
	for i, b := range t.Previous.Descriptor.Bonds {
		if !t.Descriptor.spends(b) {
			released = append(released, Release{Bond: b, OutPoint: t.Previous.BondOutPoint(i)})
		}
	}
	return released
}

// IsExit reports whether tx spends the released bond r from state s through the owner's script path. tx must come from
// a valid block, so that consensus has already checked the owner's signature and the delay.
func (f *Federation) IsExit(tx *wire.MsgTx, s *State, r Release) bool {
	in := inputOf(tx, r.OutPoint)
	if in == nil || len(in.Witness) < 3 { // a key-path spend has one element, plus an optional annex
		return false
	}
	leaf, control := in.Witness[1], in.Witness[2] // they follow the owner's signature
	output, err := f.bondLock(f.stateLock(s.Descriptor), r.BondKey).Output()
	return err == nil && bytes.Equal(leaf, output.Leaf) && bytes.Equal(control, output.Control)
}
