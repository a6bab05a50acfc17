package wallet

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/keys"
)

const (
	// DepositDepth is the depth in blocks from which the wallet spends a UTXO that a third party has created.
	DepositDepth = chain.SafeDepth

	// FinalDepth is the number of confirmations from which the wallet assumes that no reorganisation removes a block. A
	// coinbase output also becomes spendable at this depth.
	FinalDepth = chain.FinalDepth
)

// Spendable returns the UTXOs of an owner that a new attempt may spend and whose value exceeds the fee for spending
// them. UTXOs at older keys come first, then larger UTXOs (W3). Its running time grows with the number of the owner's
// UTXOs, so call it only when there is something to pay and [Module.Revision] has changed.
func (m *Module) Spendable(owner string) []chain.Output {
	rate, _ := m.chain.FeeRate()
	rank := make(map[[33]byte]int)
	for i, key := range m.chain.TreasuryKeys() {
		rank[key] = i
	}
	var utxos []chain.Output
	for utxo := range m.chain.Unspent(owner) {
		if _, isLive := rank[utxo.Key]; isLive && utxo.Value > bitcoin.InputFee(rate) && m.IsFree(utxo) {
			utxos = append(utxos, utxo)
		}
	}
	slices.SortFunc(utxos, func(a, b chain.Output) int {
		return cmp.Or(cmp.Compare(rank[a.Key], rank[b.Key]), cmp.Compare(b.Value, a.Value),
			bitcoin.CompareOutPoints(a.OutPoint, b.OutPoint))
	})
	return utxos
}

// IsFree reports whether an output is unspent, unreserved and mature.
func (m *Module) IsFree(utxo chain.Output) bool {
	return utxo.SpentAt == 0 && m.reserved[utxo.OutPoint] == 0 && m.IsMature(utxo)
}

// IsMature reports whether a UTXO has enough confirmations to be spent. A coinbase output needs FinalDepth. An output
// of one of the wallet's own transactions needs one confirmation. Every other output needs DepositDepth.
func (m *Module) IsMature(utxo chain.Output) bool {
	depth := m.chain.Depth(utxo.Height)
	if utxo.Coinbase {
		return depth >= FinalDepth
	}
	if depth >= DepositDepth {
		return true
	}
	return m.mined[utxo.OutPoint.Hash] != 0
}

// ReservedBy returns the open payment that has a UTXO as an input of any of its attempts.
func (m *Module) ReservedBy(outpoint wire.OutPoint) (Payment, bool) {
	return m.Payment(m.reserved[outpoint])
}

// Input returns the input that spends a UTXO whose script follows from its key and path alone (BIP 86). The owner of a
// UTXO with a script path fills in the tweaks itself. The error wraps ErrInput.
func (m *Module) Input(utxo chain.Output) (Input, error) {
	key, ok := m.chain.Key(utxo.Key)
	if !ok {
		return Input{}, fmt.Errorf("%w: %v is not at a live key", ErrInput, utxo.OutPoint)
	}
	derived, err := key.Derive(utxo.Path)
	if err != nil || !slices.Equal(derived.Script, utxo.Script) {
		return Input{}, fmt.Errorf("%w: the script of %v does not follow from its path", ErrInput, utxo.OutPoint)
	}
	return Input{utxo.OutPoint, utxo.Value, utxo.Script, utxo.Key, derived.Tweaks, derived.XOnly}, nil
}

// Remaining returns the inputs of a that are unspent at present.
func (m *Module) Remaining(a Attempt) []Input {
	return slices.DeleteFunc(slices.Clone(a.Inputs), func(in Input) bool { return !m.isUnspent(in.OutPoint) })
}

func (m *Module) isUnspent(outpoint wire.OutPoint) bool {
	output, ok := m.chain.Output(outpoint)
	return ok && output.SpentAt == 0
}

// InUse implements keys.User. A key is in use while an open payment spends from it or sends change to it. A key is also
// in use while a reorganisation can undo a spend that paid the key: retiring the key writes off its UTXOs, and the
// ledger cannot undo a write-off.
func (m *Module) InUse(key keys.Key) error {
	if key.Kind != keys.Treasury {
		return nil
	}
	public := [33]byte(key.Public)
	for p := range m.Payments() {
		for _, a := range p.Attempts {
			if slices.ContainsFunc(a.Inputs, func(in Input) bool { return in.Key == public }) ||
				slices.ContainsFunc(a.Change, func(w chain.Watch) bool { return w.Key == public }) {
				return fmt.Errorf("payment %d has not ended", p.ID)
			}
		}
	}
	for _, owner := range m.accounts() {
		for utxo := range m.chain.Unspent(owner) {
			if utxo.Key == public && m.countStored(utxo) > 0 {
				return fmt.Errorf("the spend that created %v is not yet %d blocks deep", utxo.OutPoint, FinalDepth)
			}
		}
	}
	return nil
}
