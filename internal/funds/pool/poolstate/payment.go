package poolstate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// Ledger entry kinds used by this module. A fan-out and its batch outputs have the reference "payday/N", where N is the
// proposal number.
const (
	KindPreparation    = "payday_preparation" // the fan-out, which only costs a fee
	KindBatch          = "payday"
	KindRenewal        = "renewal"
	KindFallbackPayout = "fallback_payout"
)

// A paymentKind identifies which type of pool payment an attempt belongs to.
type paymentKind uint8

const (
	fanOut paymentKind = iota + 1
	batch
	renew
	cancel // a renewal that replaces a fan-out
)

// A note is the data this module has the wallet store with each attempt (RBF version) of a payment. The module uses it
// to rebuild the transaction with a different fee.
type note struct {
	kind      paymentKind
	payday    module.ProposalID // 0 for renewals and for a fallback payout's batch outputs
	outbidFee bitcoin.Sat       // fee of the fan-out that a cancellation replaces
}

func (n *note) layout(c *codec.Codec) {
	codec.Int(c, 1, &n.kind)
	codec.Int(c, 8, &n.payday)
	codec.Int(c, 8, &n.outbidFee)
}

func noteOf(a wallet.Attempt) note {
	var n note
	codec.Read(a.Note, n.layout) // This can't fail, since Module.attempt wrote the note.
	return n
}

// terms returns the wallet terms for the payment. A renewal keeps the funds in the pool, so members sign it even if
// they've paused spending (spec pool-13).
//
// Every RBF version of a payment must spend its conflict input, so that at most one can confirm. A cancellation
// double-spends only that input, which has to cover a higher fee than the entire fan-out pays. That's why we use the
// first input, which is the largest (spec pool-21).
func (n note) terms(inputs []wire.OutPoint) wallet.Terms {
	return wallet.Terms{Owner: Name, Conflict: inputs[0], Exempt: n.kind == renew}
}

func outPointsOf(inputs []wallet.Input) []wire.OutPoint {
	list := make([]wire.OutPoint, len(inputs))
	for i, in := range inputs {
		list[i] = in.OutPoint
	}
	return list
}

// plan returns the payment that spends inputs, without choosing a fee. Funds that stay in the pool go to script.
func (m *Module) plan(n note, inputs []wire.OutPoint, script []byte) (*pool.Payment, error) {
	r, _ := m.record(inputs[0]) // Tracked or reserved outputs keep their records (see isNeeded).
	switch n.kind {
	case batch:
		return pool.PayBatch(r.withTable(m.tables.get(r.table)))
	case renew, cancel:
		return pool.Replace(r.withTable(nil), script, n.outbidFee) // The transaction doesn't depend on the owners.
	case fanOut: // handled below
	}

	p, _ := m.payday(n.payday) // A payday is kept while its proposal or payment is open.
	split, err := m.split(p, inputs)
	if err != nil {
		return nil, err
	}
	return split.FanOut(script), nil
}

// attempt builds the transaction that spends inputs at the quoted fee. It doesn't modify the state.
func (m *Module) attempt(n note, inputs []wire.OutPoint, quote wallet.Quote) (wallet.Attempt, error) {
	if len(m.keys) == 0 || len(inputs) == 0 {
		return wallet.Attempt{}, errors.New("pool: the payment has no inputs or the pool has no address")
	}

	current := m.keys[len(m.keys)-1]
	plan, err := m.plan(n, inputs, current.script())
	if err != nil {
		return wallet.Attempt{}, err
	}

	weight := plan.Weight()
	fee, err := m.withFallbackDeadline(quote, inputs).Fee(weight, plan.Budget())
	if err != nil {
		return wallet.Attempt{}, err
	}
	tx, err := plan.Build(m.wallet.Version(weight), fee)
	if err != nil {
		return wallet.Attempt{}, err
	}

	a := wallet.Attempt{Tx: tx.Tx, Note: codec.Write(n.layout), Cancels: n.kind == cancel}
	for _, op := range inputs {
		utxo, _ := m.chain.Output(op) // A missing output has no key, so Input returns an error.
		in, err := m.wallet.Input(utxo)
		if err != nil {
			return wallet.Attempt{}, err
		}
		a.Inputs = append(a.Inputs, in)
	}
	if n.kind != batch {
		a.Change = []chainstate.Watch{{Script: current.script(), Owner: Name, Key: current.treasury, Path: poolPath}}
	}
	return a, nil
}

// withFallbackDeadline marks quote as urgent if an input's fallback payout is about to unlock. After that, anyone could
// broadcast the fallback payout and double-spend the payment. An urgent payment bids as much of the market fee as its
// budget allows instead of waiting for fees to fall (spec wallet-13).
//
// Any input that has ever had a table may have a fallback payout, because a correction can't revoke one that's already
// signed.
func (m *Module) withFallbackDeadline(quote wallet.Quote, inputs []wire.OutPoint) wallet.Quote {
	for _, op := range inputs {
		// Transactions are only built from unspent inputs, so the output and its record exist. A missing output would
		// have height 0 and look urgent, but that fee would never be paid: attempt fails on such an input, and
		// planRenewal calls attempt first.
		utxo, _ := m.chain.Output(op)
		if r, _ := m.record(op); r.table != noTable || len(r.replaced) > 0 {
			quote = quote.WithLock(utxo.Height, m.params.Terms.FallbackDelay)
		}
	}
	return quote
}

// firstAttempt builds the attempt that the wallet will use to start a payment.
func (m *Module) firstAttempt(n note, inputs []wire.OutPoint) (wallet.Attempt, error) {
	if err := m.wallet.CheckTerms(n.terms(inputs)); err != nil {
		return wallet.Attempt{}, err
	}
	quote, err := m.wallet.Quote(inputs...)
	if err != nil {
		return wallet.Attempt{}, err
	}

	first, err := m.attempt(n, inputs, quote)
	if err != nil {
		return wallet.Attempt{}, err
	}
	return first, m.wallet.CheckBegin(n.terms(inputs), first)
}

// begin starts a payment from the result of firstAttempt.
func (m *Module) begin(env module.Env, first wallet.Attempt) (wallet.PaymentID, error) {
	id, err := m.wallet.Begin(env, noteOf(first).terms(outPointsOf(first.Inputs)), first)
	if err != nil {
		return 0, err
	}

	p, _ := m.wallet.Payment(id) // Begin just stored it.
	m.recordAttempt(p)
	return id, nil
}

// recordAttempt creates records for the outputs of a payment's latest attempt. From then on, the pool's statement lists
// those outputs and the members sign their fallback payouts (spec pool-15).
func (m *Module) recordAttempt(p wallet.Payment) {
	a := p.Newest()
	n := noteOf(a)
	switch n.kind {
	case batch: // Nothing stays in the pool.
	case renew, cancel:
		m.recordRenewal(a)
	case fanOut:
		plan := must(m.plan(n, outPointsOf(a.Inputs), a.Change[0].Script))
		template := record{key: a.Change[0].Key, parent: p.Conflict, payday: n.payday}
		tx := must(plan.Build(a.Tx.Version, a.Fee()))
		m.addOutputs(tx, template)
	}
	m.changed = true
}

// must returns value, or panics if err is non-nil. It's only used for computations that already succeeded with the same
// arguments. Ignoring a failure would leave an output without owners, which is worse than stopping every member.
func must[T any](value T, err error) T {
	if err != nil {
		panic(fmt.Sprintf("pool: repeated computation failed: %v", err))
	}
	return value
}

// An owner adapts the module to wallet.Owner.
type owner struct{ *Module }

// Bump changes only the fee and, if the pool has a new key, the address (spec pool-11).
func (m owner) Bump(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	return m.attempt(noteOf(p.Newest()), outPointsOf(p.Newest().Inputs), quote)
}

// Rebuild is called when a fan-out input is removed by a reorg or spent by a fallback payout. It returns a fan-out that
// spends the remaining inputs and pays only their balances (spec pool-12). The pool's other payments have a single
// input and are never rebuilt.
func (m owner) Rebuild(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	return m.attempt(noteOf(p.Newest()), outPointsOf(m.wallet.Remaining(p.Attempts[0])), quote)
}

func (m owner) Attempted(_ module.Env, p wallet.Payment) { m.recordAttempt(p) }
func (m owner) Confirmed(module.Env, wallet.Payment)     { m.changed = true }
func (m owner) Unconfirmed(module.Env, wallet.Payment)   { m.changed = true }
func (m owner) Ended(module.Env, wallet.Payment)         { m.changed = true }

// Describe returns the ledger memo for the confirmed attempt.
func (m owner) Describe(p wallet.Payment) []wallet.Memo {
	n := noteOf(p.Mined())
	var memo wallet.Memo
	switch n.kind {
	case fanOut:
		memo.Kind = KindPreparation
	case batch:
		memo.Kind = KindBatch
	case renew:
		memo.Kind = KindRenewal
	case cancel:
		return []wallet.Memo{{Kind: wallet.KindCancellation, Reference: reference(n.payday)}}
	}

	if n.payday != 0 {
		decided, _ := m.payday(n.payday) // A payday is kept while its payment is open or a record refers to it.
		memo.Reference = reference(n.payday)
		memo.Proposal = n.payday
		memo.Approvers = slices.Clone(decided.approvers)
	}
	return []wallet.Memo{memo}
}

func reference(payday module.ProposalID) string { return fmt.Sprintf("payday/%d", payday) }

// afterRenewal returns table with a renewal's fee deducted. It builds a dummy renewal with that fee so that package
// pool can divide the fee among the owners.
func afterRenewal(table pool.BalanceTable, fee bitcoin.Sat) pool.BalanceTable {
	utxo := pool.UTXO{Value: table.Sum(), Balances: table}
	budget := must(pool.Renew(utxo, nil)).Budget()
	excess := max(0, fee-budget) // Only a cancellation exceeds the renewal budget.
	plan := must(pool.Replace(utxo, nil, excess))
	return must(plan.Build(bitcoin.TxVersion, fee)).Outputs[0].Owners
}
