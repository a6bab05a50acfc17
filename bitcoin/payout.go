package bitcoin

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/codec"
)

// The form of every transaction the federation makes. Sequence 0xfffffffd signals
// replaceability (BIP 125) and enables the lock time.
const (
	TxVersion int32  = 2
	Sequence  uint32 = wire.MaxTxInSequenceNum - 2
)

// What can be wrong with a plan apart from its payees.
var (
	ErrFeeRate       = errors.New("bad fee rate")
	ErrLockTime      = errors.New("bad lock time")
	ErrNoCoins       = errors.New("no coins")
	ErrDuplicateCoin = errors.New("coin named twice")
	ErrTooHeavy      = errors.New("transaction too heavy")
	ErrPaysItself    = errors.New("payee is our own change address")
)

// InsufficientError says by how much coins fall short of payouts and fee.
type InsufficientError struct {
	Have Sat // all coins together
	Need Sat // payouts and the fee of a transaction spending these coins
}

func (e *InsufficientError) Error() string {
	return fmt.Sprintf("insufficient funds: have %v, need %v", e.Have, e.Need)
}

// Coin is an unspent output of a Key. Its script is not stated but derived.
type Coin struct {
	OutPoint wire.OutPoint
	Amount   Sat
	Path     Path
	Height   Height // of the block that confirmed it
}

// Payout is everything a payout transaction is made from.
type Payout struct {
	Key      Key
	List     PayoutList
	Coins    []Coin // all of them are spent; order does not matter
	FeeRate  SatPerKWU
	Change   uint32 // index of the change address on branch /1
	LockTime Height // no earlier than the block after this one; against fee sniping
	// Ancestors is what unconfirmed transactions that it spends lack to reach FeeRate: the
	// payout pays it beside its own fee.
	Ancestors Sat
	// Replaces is the fee of the transaction whose place it takes, which it exceeds by as much as
	// nodes ask for (BIP 125, rules 3 and 4). 0: none.
	Replaces Sat
}

// fee is for a transaction of that weight.
func (p Payout) fee(w Weight) Sat {
	fee := p.FeeRate.Fee(w) + p.Ancestors
	if p.Replaces > 0 {
		fee = max(fee, p.Replaces+p.FeeRate.Increment().Fee(w))
	}
	return fee
}

// Funded reports whether the coins suffice for payments and fee.
func (p Payout) Funded() bool {
	var have Sat
	for _, c := range p.Coins {
		have += c.Amount
	}
	return have >= p.need(p.payments())
}

// need is the least that the coins must hold to make the payments.
func (p Payout) need(payments []output) Sat {
	w := weigh(len(p.Coins), payments)
	if len(p.Coins) == 0 || strippedSize(w, len(p.Coins)) >= minStandardSize {
		return p.List.Total() + p.fee(w)
	}
	// One coin and one very short script: only a change output makes the transaction large enough.
	return p.List.Total() + p.fee(w+outputWeight(p2tr([32]byte{}))) + P2TR.Dust()
}

// payments are the outputs to payees, with room for change.
func (p Payout) payments() []output {
	outputs := make([]output, len(p.List.Payees), len(p.List.Payees)+1)
	for i, payee := range p.List.Payees {
		outputs[i] = output{amount: payee.Amount, script: payee.Script}
	}
	return outputs
}

// BuildPayout makes the one transaction that p describes:
//
//   - version 2, sequences 0xfffffffd, the lock time given;
//   - every coin is an input, inputs and outputs in the order of BIP 69;
//   - one output per payee, and one of change to /1/Change;
//   - the fee is FeeRate times the exact signed size, and more as Ancestors and Replaces say.
//     Change that would be dust is left out and goes to the fee.
//
// Errors are *InsufficientError, ErrFeeRate, ErrLockTime, ErrNoCoins,
// ErrDuplicateCoin, ErrTooHeavy, ErrPaysItself, ErrNetwork, ErrAmount, ErrPath,
// ErrIndex and those of a bad list.
func BuildPayout(p Payout) (*Spend, error) {
	if err := p.check(); err != nil {
		return nil, err
	}
	change, err := p.Key.Derive(Path{Change, p.Change})
	if err != nil {
		return nil, err
	}
	outputs := p.payments()
	if slices.ContainsFunc(outputs, func(o output) bool { return bytes.Equal(o.script, change.Script) }) {
		return nil, ErrPaysItself
	}
	have, err := sum(p.Coins, func(c Coin) Sat { return c.Amount })
	if err != nil {
		return nil, err
	}
	if need := p.need(outputs); have < need {
		return nil, &InsufficientError{have, need}
	}
	with := append(outputs, output{script: change.Script, own: &change})
	rest := have - p.List.Total() - p.fee(weigh(len(p.Coins), with))
	if rest >= P2TR.Dust() {
		with[len(with)-1].amount = rest
		outputs = with
	}
	if w := weigh(len(p.Coins), outputs); w > MaxStandardWeight {
		return nil, fmt.Errorf("%w: %d weight units, nodes relay at most %d", ErrTooHeavy, w, MaxStandardWeight)
	}
	return p.assemble(outputs)
}

// WithChange returns the transaction of p that gives back that amount, whatever fee is left; 0
// means that it has no change. It is for transactions whose change is known already. Errors are
// those of BuildPayout.
func (p Payout) WithChange(amount Sat) (*Spend, error) {
	if err := p.check(); err != nil {
		return nil, err
	}
	outputs := p.payments()
	if amount > 0 {
		change, err := p.Key.Derive(Path{Change, p.Change})
		if err != nil {
			return nil, err
		}
		outputs = append(outputs, output{amount: amount, script: change.Script, own: &change})
	}
	s, err := p.assemble(outputs)
	if err != nil {
		return nil, err
	}
	return s, checkValues(s.Tx, s.Prevouts())
}

// output is a planned output; own is set for change.
type output struct {
	amount Sat
	script []byte
	own    *Derived
}

func weigh(inputs int, outputs []output) Weight {
	var w Weight
	for _, o := range outputs {
		w += outputWeight(o.script)
	}
	return txWeight(inputs, len(outputs), w)
}

func (p Payout) check() error {
	if p.FeeRate < LowestFeeRate || p.FeeRate > MaxFeeRate {
		return fmt.Errorf("%w: %v is not within %v and %v", ErrFeeRate, p.FeeRate, LowestFeeRate, MaxFeeRate)
	}
	if p.LockTime > MaxLockHeight {
		return fmt.Errorf("%w: %d is not a height", ErrLockTime, p.LockTime)
	}
	if p.List.Network != p.Key.network {
		return fmt.Errorf("%w: list for %v, key on %v", ErrNetwork, p.List.Network, p.Key.network)
	}
	if err := p.List.check(); err != nil {
		return err
	}
	if p.List.Rest != nil {
		return fmt.Errorf("%w: a transaction is built from amounts", ErrRest)
	}
	// Checked before derivation, which is by far the slowest part.
	if w := txWeight(len(p.Coins), 0, 0); w > MaxStandardWeight {
		return fmt.Errorf("%w: %d coins", ErrTooHeavy, len(p.Coins))
	}
	return checkCoins(p.Coins)
}

func checkCoins(coins []Coin) error {
	if len(coins) == 0 {
		return ErrNoCoins
	}
	seen := make(map[wire.OutPoint]bool, len(coins))
	for _, c := range coins {
		if seen[c.OutPoint] {
			return fmt.Errorf("%w: %v", ErrDuplicateCoin, c.OutPoint)
		}
		seen[c.OutPoint] = true
		if !c.Amount.Valid() {
			return fmt.Errorf("%w: coin %v has %v", ErrAmount, c.OutPoint, c.Amount)
		}
	}
	return nil
}

// assemble sorts inputs and outputs and makes the transaction of them.
func (p Payout) assemble(outputs []output) (*Spend, error) {
	slices.SortFunc(outputs, func(a, b output) int { return compareOutputs(a.amount, a.script, b.amount, b.script) })
	coins := slices.SortedFunc(slices.Values(p.Coins), func(a, b Coin) int { return compareInputs(a.OutPoint, b.OutPoint) })
	s := &Spend{Tx: wire.NewMsgTx(TxVersion)}
	s.Tx.LockTime = uint32(p.LockTime)
	for _, c := range coins {
		derived, err := p.Key.Derive(c.Path)
		if err != nil {
			return nil, err
		}
		s.Inputs = append(s.Inputs, Input{c, derived})
		s.Tx.AddTxIn(&wire.TxIn{PreviousOutPoint: c.OutPoint, Sequence: Sequence})
	}
	for _, o := range outputs {
		s.Tx.AddTxOut(wire.NewTxOut(int64(o.amount), o.script))
		s.Own = append(s.Own, o.own)
	}
	s.key = p.Key
	return s, nil
}

// CompareOutPoints is the order of their bytes, in which all lists of outpoints are but the inputs of a transaction.
func CompareOutPoints(a, b wire.OutPoint) int {
	return cmp.Or(bytes.Compare(a.Hash[:], b.Hash[:]), cmp.Compare(a.Index, b.Index))
}

// FormOutPoint is how records and messages hold an outpoint: its transaction, and the index in 4 bytes.
func FormOutPoint(c *codec.Codec, op *wire.OutPoint) {
	c.Fixed(op.Hash[:])
	codec.Int(c, 4, &op.Index)
}

// compareInputs is the input order of BIP 69: by transaction id as printed,
// which is the reverse of its bytes, then output number.
func compareInputs(a, b wire.OutPoint) int {
	for i := len(a.Hash) - 1; i >= 0; i-- {
		if c := cmp.Compare(a.Hash[i], b.Hash[i]); c != 0 {
			return c
		}
	}
	return cmp.Compare(a.Index, b.Index)
}
