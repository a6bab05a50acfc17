package wallet

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

// A PaymentID is a payment's sequence number. IDs start at 1 and are never reused.
type PaymentID uint64

// key encodes id as a blobmap.Map key that sorts numerically.
func (id PaymentID) key() string { return string(binary.BigEndian.AppendUint64(nil, uint64(id))) }

// A State describes whether a payment has confirmed or still can.
type State uint8

// A payment in any of the first three states is considered unconfirmed.
const (
	Pending    State = iota + 1 // the newest attempt can be mined
	Broken                      // the newest attempt lost an input, but the conflict input is unspent
	Orphaned                    // a reorg removed the conflict input, which may come back
	Confirmed                   // an attempt is in a block
	Conflicted                  // a confirmed transaction rules out every attempt
	Settled                     // ended: an attempt is FinalDepth deep
	Dead                        // ended: the conflict is FinalDepth deep, or the operators abandoned the payment
)

// String returns the state's name in lowercase.
func (s State) String() string {
	return [...]string{"unknown", "pending", "broken", "orphaned", "confirmed", "conflicted", "settled", "dead"}[s]
}

// IsUnconfirmed reports whether the state is Pending, Broken or Orphaned.
func (s State) IsUnconfirmed() bool { return s == Pending || s == Broken || s == Orphaned }

// Terms are the payment properties that the owner sets in Begin. They never change.
type Terms struct {
	// Owner is the name passed to AddOwner.
	Owner string

	// Conflict is the conflict input. Every attempt spends it, so at most one can confirm. If it's zero, Begin picks
	// the owner's input with the most confirmations.
	Conflict wire.OutPoint

	// Exempt marks a payment that follows a fixed rule and protects the funds, such as a timelock renewal. Members sign
	// it even during a pause or after an unrecognized spend, and it doesn't count toward [Module.Outflow].
	Exempt bool
}

// A Payment is a set of conflicting transactions, called attempts, of which at most one can confirm. It shares memory
// with the state, so the caller must not modify its attempts.
type Payment struct {
	ID PaymentID
	Terms

	// Attempts contains 1 to MaxAttempts attempts, oldest first. Attempts are never removed.
	Attempts []Attempt

	State State

	// Height is the block height of the confirmed attempt or the conflicting transaction. It's 0 if the payment is
	// unconfirmed or was abandoned.
	Height bitcoin.Height

	// MinedIndex is the index of the mined attempt. It's only valid in the Confirmed and Settled states.
	MinedIndex int

	// NextBump is the chain MaxHeight at which a fee bump becomes due. That's BumpAge blocks after the newest attempt
	// was added or a reorg unconfirmed an attempt, whichever happened later.
	NextBump bitcoin.Height

	// outbidFee is the fee of the last attempt that was replaced by one with different payees (spec wallet-16), or 0.
	// Under BIP 125, a replacement must exceed the original's absolute fee. A cancellation can be much smaller than the
	// original, so this alone can push its fee rate over every limit. fee_max and the ceiling (see fee.go) therefore
	// only apply to what later attempts pay on top of outbidFee.
	outbidFee bitcoin.Sat

	// isCanceled is set once the operators approve Cancel. The newest attempt may not be a cancellation yet, because
	// one can't be built while the conflict input is missing after a reorg.
	isCanceled bool

	// ancestry contains the inputs of the disconnected transactions that a missing conflict input descends from. It's
	// empty while the conflict input exists.
	ancestry []link
}

// Newest returns the attempt that members sign.
func (p Payment) Newest() Attempt { return p.Attempts[len(p.Attempts)-1] }

// Mined returns the mined attempt. It's only valid in the Confirmed and Settled states.
func (p Payment) Mined() Attempt { return p.Attempts[p.MinedIndex] }

// IsAbandoned reports whether the operators abandoned the payment, in which case its attempts can still confirm.
func (p Payment) IsAbandoned() bool { return p.State == Dead && p.Height == 0 }

// An Attempt is one of a payment's transactions. The owner sets the first five fields, usually with
// [Module.NewAttempt], and must not modify them after handing the attempt to the wallet.
type Attempt struct {
	// Tx is unsigned. All its inputs are Taproot key-path spends, so its txid is final.
	Tx *wire.MsgTx

	// Inputs has one element for each input of Tx.
	Inputs []Input

	// Change lists the scripts of the outputs that stay with the owner. The wallet starts watching them if it isn't
	// already. Any other output counts as a payee's, even if the federation watches its script.
	Change []chainstate.Watch

	// Note is the owner's own data about the attempt, up to MaxNoteSize bytes.
	Note []byte

	// Cancels marks an attempt that double-spends the earlier attempts back to the owner. It has no payees, so members
	// sign it even during a pause.
	Cancels bool

	// TxID is set by the wallet.
	TxID chainhash.Hash

	// Since is set by the wallet to the chain's MaxHeight at the time the attempt was added.
	Since bitcoin.Height
}

// An Input is an output that an attempt spends, along with the data needed to sign for it.
type Input struct {
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Script   []byte

	// Key is the treasury key that signs, using the key path and SIGHASH_DEFAULT.
	Key bitcoin.PublicKey

	// Tweaks and XOnly turn Key into Script's output key, as in module.SigningItem.
	Tweaks [][32]byte
	XOnly  []bool
}

// Fee returns the total input value minus the total output value.
func (a Attempt) Fee() bitcoin.Sat {
	var fee bitcoin.Sat
	for _, in := range a.Inputs {
		fee += in.Value
	}
	for _, out := range a.Tx.TxOut {
		fee -= bitcoin.Sat(out.Value)
	}
	return fee
}

// cost returns the amount that leaves the owner's account, including the fee: the inputs minus the change.
func (a Attempt) cost() bitcoin.Sat {
	var cost bitcoin.Sat
	for _, in := range a.Inputs {
		cost += in.Value
	}
	for _, out := range a.Tx.TxOut {
		if a.IsChange(out.PkScript) {
			cost -= bitcoin.Sat(out.Value)
		}
	}
	return cost
}

// Weight returns the exact weight of the signed transaction. It doesn't depend on the amounts.
func (a Attempt) Weight() bitcoin.Weight { return bitcoin.SignedWeight(a.Tx) }

// IsChange reports whether script is listed in Change.
func (a Attempt) IsChange(script []byte) bool {
	return slices.ContainsFunc(a.Change, func(w chainstate.Watch) bool { return bytes.Equal(w.Script, script) })
}

// Spends reports whether outpoint is one of the attempt's inputs.
func (a Attempt) Spends(outpoint wire.OutPoint) bool {
	return slices.ContainsFunc(a.Inputs, func(in Input) bool { return in.OutPoint == outpoint })
}
