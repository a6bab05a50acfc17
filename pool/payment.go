package pool

import (
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A UTXO is a pool output and its owners. It's a Taproot output, spent through the key path.
type UTXO struct {
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Script   []byte

	// Balances adds up to Value. It's empty while the UTXO is undecided, in which case the UTXO can only be renewed.
	Balances BalanceTable
}

func (u UTXO) txOut() *wire.TxOut { return wire.NewTxOut(int64(u.Value), u.Script) }

func (u UTXO) checkTable() error {
	if sum := u.Balances.Sum(); sum != u.Value || sum == 0 {
		return fmt.Errorf("%w: balances add up to %d sat, but %v has %d", ErrBalanceTable, sum, u.OutPoint, u.Value)
	}
	return nil
}

// An OutputKind describes the purpose of an output in a pool transaction.
type OutputKind uint8

// Output kinds. All except OutputPayee and OutputAnchor are pool UTXOs.
const (
	OutputPayee   OutputKind = iota + 1 // pays one account
	OutputBatch                         // holds funds for at most BatchSize payees
	OutputCarry                         // holds the unpaid balances
	OutputRenewed                       // replaces the UTXO spent by a renewal
	OutputBranch                        // funds up to BatchSize batch outputs in a two-level fallback payout
	OutputAnchor                        // lets anyone bump a fallback transaction's fee with CPFP
)

// An Output describes one output of a [Transaction].
type Output struct {
	Kind OutputKind

	// Owners adds up to the output's value. It's empty for anchors and for renewals of undecided UTXOs.
	Owners BalanceTable
}

// A Transaction is an unsigned pool transaction, annotated with the owners of its outputs. Each account's balance in
// the inputs equals its balance in the outputs plus its share of the fee.
type Transaction struct {
	Tx       *wire.MsgTx
	Prevouts []*wire.TxOut // the output that each input spends
	Outputs  []Output      // one per output of Tx
	Fee      bitcoin.Sat

	// Charges holds each account's share of the fee and, in a fallback payout, of the anchor output. It's empty if the
	// input's owners are undecided.
	Charges BalanceTable
}

// UTXO returns the output at index, along with its owners.
func (t *Transaction) UTXO(index int) UTXO {
	return t.utxo(wire.OutPoint{Hash: t.Tx.TxHash(), Index: uint32(index)})
}

func (t *Transaction) utxo(at wire.OutPoint) UTXO {
	out := t.Tx.TxOut[at.Index]
	return UTXO{OutPoint: at, Value: bitcoin.Sat(out.Value), Script: out.PkScript, Balances: t.Outputs[at.Index].Owners}
}

// Sighashes returns the message to sign for each input (BIP 341, SIGHASH_DEFAULT).
func (t *Transaction) Sighashes() ([][32]byte, error) { return sighashes(t.Tx, t.Prevouts) }

func sighashes(tx *wire.MsgTx, prevouts []*wire.TxOut) ([][32]byte, error) {
	for i := range tx.TxIn {
		if !txscript.IsPayToTaproot(prevouts[i].PkScript) {
			return nil, fmt.Errorf("input %d does not spend a Taproot output", i)
		}
	}
	return bitcoin.Sighashes(tx, prevouts)
}

// A Payment is a transaction whose fee hasn't been chosen yet: a payday's fan-out, a batch output's payment, or a
// renewal. Its inputs and payees are fixed, so versions built with different fees conflict with each other, have the
// same size and pay the same recipients.
type Payment struct {
	inputs []UTXO
	budget bitcoin.Sat

	// outputs lists the outputs with their owners' amounts before the fee. A carry's owners aren't charged.
	outputs []Output

	// script receives the outputs that stay in the pool.
	script []byte
}

// ErrBudget indicates that a fee is negative or exceeds the payment's budget.
var ErrBudget = errors.New("fee is outside the budget")

// Fee budgets, as a percentage of the fee payers' total balance.
const (
	batchBudget   = 25
	fanOutBudget  = 5
	renewalBudget = 5
)

// taprootScriptSize is the size in bytes of the pool's own scripts. Payee scripts are never longer.
const taprootScriptSize = 34

// poolDust is the dust limit for the pool's own address.
var poolDust = bitcoin.P2TR.Dust()

// PayBatch returns the payment that pays every owner of a batch output, with no change. The fee budget is 25% of the
// batch output. Each payee pays for its own output, up to 1% of its amount, and the rest of the fee is shared in
// proportion to amount.
//
// The UTXO must be an [OutputBatch] created by a payday's fan-out or a fallback payout. Errors wrap [ErrBalanceTable].
func PayBatch(batch UTXO) (*Payment, error) {
	if err := batch.checkTable(); err != nil {
		return nil, err
	}
	if len(batch.Balances) > BatchSize {
		return nil, fmt.Errorf("%w: a batch output is limited to %d accounts, got %d",
			ErrBalanceTable, BatchSize, len(batch.Balances))
	}

	p := &Payment{inputs: []UTXO{batch}, budget: percent(batchBudget, batch.Value)}
	for i, a := range batch.Balances {
		// A fee within the budget must never turn a payee's output into dust. At worst, the payee loses 1% of its
		// amount for its own output, batchBudget percent for its share of the remaining fee, and one satoshi to
		// rounding.
		atWorst := a.Amount - percent(batchBudget+1, a.Amount) - 1
		if dust := a.ID.dustLimit(); dust == 0 || atWorst < dust {
			return nil, fmt.Errorf("%w: amount in row %d of the batch output is too small", ErrBalanceTable, i+1)
		}
		p.outputs = append(p.outputs, Output{OutputPayee, batch.Balances[i : i+1 : i+1]})
	}
	return p, nil
}

// Renew returns the payment that moves u to the given pool script, invalidating its fallback payout. The owners stay
// the same and share the fee in proportion to their amounts. The fee budget is 5% of the UTXO. Errors wrap
// [ErrBalanceTable].
func Renew(u UTXO, script []byte) (*Payment, error) {
	if len(u.Balances) > 0 {
		if err := u.checkTable(); err != nil {
			return nil, err
		}
	}
	outputs := []Output{{OutputRenewed, u.Balances}}
	return &Payment{inputs: []UTXO{u}, budget: renewalLimit(u.Value), outputs: outputs, script: script}, nil
}

// Replace is like [Renew], but for replacing another spend of u through RBF. outbid is that spend's fee. Nodes require
// a replacement to cover that entire fee, however small the replacement is, so outbid is added to the budget. If the
// total would exceed half the UTXO or leave only dust, the budget stays the same as for Renew.
func Replace(u UTXO, script []byte, outbid bitcoin.Sat) (*Payment, error) {
	p, err := Renew(u, script)
	if err != nil {
		return nil, err
	}
	if p.budget+outbid <= min(u.Value/2, u.Value-poolDust) {
		p.budget += outbid
	}
	return p, nil
}

// renewalLimit returns the fee budget for a renewal, capped so that it never turns the output into dust.
func renewalLimit(value bitcoin.Sat) bitcoin.Sat {
	return max(0, min(percent(renewalBudget, value), value-poolDust))
}

// weightOf returns the weight of a signed transaction whose inputs and outputs all belong to the pool.
func weightOf(inputs, outputs int) bitcoin.Weight {
	out := wire.NewTxOut(0, make([]byte, taprootScriptSize))
	tx := wire.MsgTx{TxIn: make([]*wire.TxIn, inputs), TxOut: slices.Repeat([]*wire.TxOut{out}, outputs)}
	return bitcoin.SignedWeight(&tx)
}

// Budget returns the highest fee that the owners can be charged.
func (p *Payment) Budget() bitcoin.Sat { return p.budget }

// Weight returns the exact weight of the signed transaction.
func (p *Payment) Weight() bitcoin.Weight { return bitcoin.SignedWeight(p.txSkeleton(0, 0)) }

// Build returns the transaction with the given fee. It signals RBF and has no locktime. The version should be 3 (TRUC),
// or 2 if too few nodes relay version 3. Errors wrap [ErrBudget].
func (p *Payment) Build(version int32, fee bitcoin.Sat) (*Transaction, error) {
	if fee < 0 || fee > p.budget {
		return nil, fmt.Errorf("%w: got %d sat, budget is %d", ErrBudget, fee, p.budget)
	}
	return p.build(p.txSkeleton(version, bitcoin.Sequence), fee), nil
}

// txSkeleton returns the transaction with every output value set to 0, except for the anchor.
func (p *Payment) txSkeleton(version int32, sequence uint32) *wire.MsgTx {
	tx := &wire.MsgTx{Version: version, TxOut: make([]*wire.TxOut, len(p.outputs))}
	for _, in := range p.inputs {
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: in.OutPoint, Sequence: sequence})
	}
	for i, out := range p.outputs {
		switch out.Kind {
		case OutputPayee:
			tx.TxOut[i] = wire.NewTxOut(0, out.Owners[0].ID.Script())
		case OutputAnchor:
			tx.TxOut[i] = wire.NewTxOut(int64(AnchorValue), []byte(anchorScript))
		case OutputBatch, OutputCarry, OutputRenewed, OutputBranch:
			tx.TxOut[i] = wire.NewTxOut(0, p.script)
		}
	}
	return tx
}

// build charges the owners for the fee and anchor, and fills in the output values of the skeleton tx.
func (p *Payment) build(tx *wire.MsgTx, fee bitcoin.Sat) *Transaction {
	t := &Transaction{Tx: tx, Fee: fee, Outputs: slices.Clone(p.outputs)}
	for _, in := range p.inputs {
		t.Prevouts = append(t.Prevouts, in.txOut())
	}

	// When renewing an undecided UTXO, there are no owners to charge, so the fee comes out of the only output.
	if len(p.inputs[0].Balances) == 0 {
		tx.TxOut[0].Value = int64(p.inputs[0].Value - fee)
		return t
	}

	charges := p.charges(fee, bitcoin.SignedWeight(tx).VBytes())
	t.Charges = NewBalanceTable(charges)
	remaining := make([]Account, 0, len(charges)) // one allocation for the owners of all outputs
	for i, out := range p.outputs {
		if out.Kind == OutputAnchor {
			continue
		}
		if out.Kind != OutputCarry {
			first := len(remaining)
			for j, a := range out.Owners {
				a.Amount -= charges[j].Amount
				if a.Amount > 0 {
					remaining = append(remaining, a)
				}
			}
			t.Outputs[i].Owners = slices.Clip(remaining[first:])
			charges = charges[len(out.Owners):]
		}
		tx.TxOut[i].Value = int64(t.Outputs[i].Owners.Sum())
	}
	return t
}

// charges returns each owner's share of the fee in output order, skipping the carry. size is the transaction size in
// vB.
func (p *Payment) charges(fee bitcoin.Sat, size int64) []Account {
	var payers []Account
	shared := fee
	for _, out := range p.outputs {
		if out.Kind == OutputAnchor {
			shared += AnchorValue
		} else if out.Kind != OutputCarry {
			payers = append(payers, out.Owners...)
		}
	}

	// Each payee first pays for its own output, up to 1% of its amount. The rest is shared in proportion to amount.
	own := make([]bitcoin.Sat, len(payers))
	if p.outputs[0].Kind == OutputPayee {
		for i, a := range payers {
			outputCost := fee * bitcoin.Sat(a.ID.outputSize()) / bitcoin.Sat(size)
			own[i] = min(outputCost, percent(1, a.Amount))
			shared -= own[i]
		}
	}

	for i, share := range byAmount(shared, payers) {
		payers[i].Amount = own[i] + share
	}
	return payers
}
