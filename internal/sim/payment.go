package sim

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/sim/market"
)

// Sizes in vB.
const (
	maxFirstAttempt = 9000
	maxPin          = 1000
	outputSize      = 43 // P2TR output
)

// A payment is the audit's record of a wallet.Payment.
type payment struct {
	audit    *audit
	id       wallet.PaymentID
	owner    string
	conflict wire.OutPoint
	state    wallet.State
	height   bitcoin.Height // height of the block that the wallet based state on
	attempts []*attempt

	// begunAt is the height at the first attempt. wait is how many blocks passed before an attempt was first mined.
	begunAt bitcoin.Height
	wait    int

	// isRenewal is true for a renewal of a pool UTXO.
	isRenewal bool

	// outbid is the fee of the last attempt replaced by a cancellation.
	outbid bitcoin.Sat

	// firstVersion is the treasury's version at the first attempt. isBeforeReceipts is true if the payment became final
	// before version 3.
	firstVersion     uint32
	isBeforeReceipts bool
}

// An attempt is a transaction created by the log. From then on, it's treated as signed and public.
type attempt struct {
	payment *payment
	id      chainhash.Hash
	tx      *wire.MsgTx // with witnesses of the right size
	signed  *wire.MsgTx // nil until someone reveals the signatures

	input, fee bitcoin.Sat
	payees     []string // scripts of the outputs that leave the treasury or the pool

	// cancels is true if the attempt's only purpose is to invalidate earlier attempts.
	cancels bool

	// entry is the log length just before the attempt was created.
	entry int
}

func (p *payment) String() string      { return fmt.Sprintf("payment %d of %s", p.id, p.owner) }
func (p *payment) newest() *attempt    { return p.attempts[len(p.attempts)-1] }
func (p *payment) hasEnded() bool      { return p.state == wallet.Settled || p.state == wallet.Dead }
func (p *payment) isUnconfirmed() bool { return p.state.IsUnconfirmed() }

func feeFor(rate bitcoin.SatPerKWU, size int64) bitcoin.Sat {
	return rate.Fee(bitcoin.Weight(4 * size))
}

// mined returns the attempt that is in the best chain, or nil.
func (p *payment) mined() *attempt {
	return xslices.Find(p.attempts, func(t *attempt) bool { return p.audit.market.Depth(t.id) > 0 })
}

// conflictDepth returns the depth of the transaction that conflicts with every attempt of an open payment, or 0.
func (p *payment) conflictDepth() int {
	if p.hasEnded() || p.mined() != nil {
		return 0
	}
	return p.audit.conflictDepth(p.conflict, chainhash.Hash{})
}

// isLost reports whether a final transaction conflicts with the attempt.
func (t *attempt) isLost() bool {
	return slices.ContainsFunc(t.tx.TxIn, func(in *wire.TxIn) bool {
		return t.payment.audit.conflictDepth(in.PreviousOutPoint, t.id) >= chainstate.FinalDepth
	})
}

// isExempt reports whether the payment continues during a pause, as bond payments and renewals do.
func (p *payment) isExempt() bool {
	first := p.attempts[0]
	return p.owner == bonds.Name || (p.owner == poolstate.Name && p.audit.pool.isRenewal(first))
}

// ceiling returns twice the market fee plus the fee of the largest pin.
func (a *audit) ceiling(t *attempt) bitcoin.Sat {
	return feeFor(a.highRate, 2*market.Size(t.tx)+maxPin)
}

// addAttempt checks a payment's latest attempt.
func (a *audit) addAttempt(state wallet.Payment) {
	w := a.world
	newest := state.Newest()
	if int(state.ID) > len(a.payments) {
		a.addPayment(state)
	}
	p := a.payments[state.ID-1]

	t := &attempt{payment: p, id: newest.Tx.TxHash(), tx: newest.Tx.Copy(), entry: w.Entries()}
	for _, in := range t.tx.TxIn {
		in.Witness = wire.TxWitness{make([]byte, 64)}
		t.input += a.checkInput(t, in.PreviousOutPoint)
	}

	t.fee = t.input
	for _, out := range t.tx.TxOut {
		t.fee -= bitcoin.Sat(out.Value)
		if a.scripts[string(out.PkScript)].account != p.owner && p.owner != bonds.Name {
			t.payees = append(t.payees, string(out.PkScript))
			a.checkPayee(t, out)
		}
	}
	w.logf("slot %d: attempt %d of %v is %v: %d inputs, %d outputs, %v for %d vB",
		w.Entries()-1, len(p.attempts)+1, p, t.id, len(t.tx.TxIn), len(t.tx.TxOut), t.fee, market.Size(t.tx))

	if !spends(t.tx, p.conflict) {
		w.failf("I1: attempt %v of %v is missing the input that the other attempts share", t.id, p)
	}
	if p.owner == bonds.Name {
		w.After(0, func() { a.escrow.checkReturn(t) }) // The event for a bond transaction comes later.
	}
	a.checkRelayable(t)
	a.followCancellation(t, state)
	a.checkFee(t)
	a.checkBid(t)

	p.attempts = append(p.attempts, t)
	p.state = wallet.Pending
	a.attempts[t.id] = t
}

// addPayment sets the deadline for a new payment (I3), which applies as long as the fee budget covers the ceiling. The
// smallest budget is 5% of the inputs.
func (a *audit) addPayment(state wallet.Payment) {
	p := &payment{audit: a, id: state.ID, owner: state.Owner, conflict: state.Conflict, begunAt: a.market.Height()}
	p.firstVersion = a.world.ledger.versions[treasury.Name]
	a.payments = append(a.payments, p)

	confirmed := a.require(fmt.Sprintf("%v is in a block (I3)", p), confirmationLimit, func() bool {
		if p.hasEnded() || p.mined() != nil || p.conflictDepth() > 0 {
			return true
		}
		return p.newest().input < 20*a.ceiling(p.newest()) // The budget may be below the ceiling.
	})
	confirmed.ignoresPauses = state.Exempt
}

// checkInput checks that an input was deep enough (I2) and belongs to the payment's owner, and returns its value.
func (a *audit) checkInput(t *attempt, outpoint wire.OutPoint) bitcoin.Sat {
	w := a.world
	source := a.txs[outpoint.Hash]
	if source == nil {
		w.failf("I2: attempt %v spends %v, which has never been in a block", t.id, outpoint)
	}

	needed := chainstate.SafeDepth
	switch {
	case blockchain.IsCoinBaseTx(source.tx):
		needed = chainstate.FinalDepth
	case a.attempts[outpoint.Hash] != nil:
		needed = 1
	}
	if depth := max(source.deepest, a.market.Depth(outpoint.Hash)); depth < needed {
		w.failf("I2: attempt %v spends %v at a depth of %d, want %d", t.id, outpoint, depth, needed)
	}

	out := source.tx.TxOut[outpoint.Index]
	if from, ok := a.scripts[string(out.PkScript)]; ok && a.ownerOf(outpoint, from) != t.payment.owner {
		w.failf("S2: %v spends %v, which belongs to %s", t.payment, outpoint, a.ownerOf(outpoint, from))
	}
	return bitcoin.Sat(out.Value)
}

// checkPayee checks that funds only leave as approved by honest members (S2), and that no other attempt paying the same
// row can also confirm (I1).
func (a *audit) checkPayee(t *attempt, out *wire.TxOut) {
	if t.payment.owner == poolstate.Name && a.pool.isMiner(out.PkScript) {
		return
	}

	w := a.world
	r := a.clients.rows[string(out.PkScript)]
	if t.payment.owner == treasury.Name && r != nil && len(r.twins) > 0 {
		a.checkTwins(t, r, out)
		return
	}

	isRequested := t.payment.owner == treasury.Name && r != nil && r.allows(bitcoin.Sat(out.Value))
	if !isRequested || !r.payout.isApproved() {
		w.failf("S2: attempt %v of %v pays %d sat that no one approved", t.id, t.payment, out.Value)
	}
	if r.payout.isVoid {
		w.failf("treasury-8: attempt %v pays %q, whose ID was canceled", t.id, r.payout.ID)
	}

	for _, other := range r.attempts {
		isShared := func(in *wire.TxIn) bool { return spends(t.tx, in.PreviousOutPoint) }
		if !slices.ContainsFunc(other.tx.TxIn, isShared) && !other.isLost() {
			w.failf("I1: the attempts %v and %v pay the same row of %q, and both can confirm",
				other.id, t.id, r.payout.ID)
		}
	}
	r.attempts = append(r.attempts, t)
}

// checkRelayable checks that nodes will relay an attempt and that it's a TRUC transaction, which keeps pins small (I2).
func (a *audit) checkRelayable(t *attempt) {
	const trucVersion = 3
	err := market.CheckStandard(t.tx)
	size := market.Size(t.tx)
	isTooLarge := len(t.payment.attempts) == 0 && size > maxFirstAttempt
	if err != nil || t.tx.Version != trucVersion || isTooLarge {
		a.world.failf("I2: attempt %v has version %d and %d vB (%v)", t.id, t.tx.Version, size, err)
	}
}

// checkFee checks the fee limits (I4). An attempt that cancels rows has to outbid the previous attempt, whatever the
// rate.
func (a *audit) checkFee(t *attempt) {
	p := t.payment
	size := market.Size(t.tx)
	limit := a.ceiling(t)
	switch {
	case len(p.attempts) == 0:
		limit = feeFor(a.highRate, size)
	case !slices.Equal(p.newest().payees, t.payees) || t.cancels != p.newest().cancels:
		p.outbid = p.newest().fee
	}

	// Change that would be dust is added to the fee, along with what its output would have cost.
	slack := bitcoin.P2TR.Dust() + feeFor(a.highRate, 2*outputSize)
	limit = p.outbid + min(limit, feeFor(chainstate.DefaultFeeMax, size))
	if t.fee > limit+slack {
		a.world.failf("I4: attempt %v of %v pays %v, want at most %v", t.id, p, t.fee, limit)
	}
}

// checkSigned checks a fully signed transaction. It must be an attempt (S2), which means members never broadcast a
// fallback payout. It must not have been signed while too many members were paused (I8).
func (a *audit) checkSigned(tx *wire.MsgTx) {
	w := a.world
	t := a.attempts[tx.TxHash()]
	if t == nil {
		w.failf("S2: a member signed transaction %v, which the log didn't create", tx.TxHash())
	}
	if t.signed != nil {
		return
	}

	t.signed = tx.Copy()
	if !t.mayBeSigned() {
		w.failf("I8: attempt %v of %v was signed while too many members were paused", t.id, t.payment)
	}
}

// mayBeSigned reports whether pauses allowed the attempt to be signed at some point since it was created. Pauses don't
// block exempt payments, cancellations, or attempts that only drop payees from one that may be signed.
func (t *attempt) mayBeSigned() bool {
	a := t.payment.audit
	signers := xslices.Count(a.world.Members(), func(n *Node) bool { return !a.clients.wasPaused(n, t.entry) })
	return signers >= a.world.Committee().Threshold() || t.payment.isExempt() || t.cancels || t.onlyDropsPayees()
}
