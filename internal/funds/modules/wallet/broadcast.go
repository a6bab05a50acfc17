package wallet

import (
	"cmp"
	"errors"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxSubmissions is the maximum number of transactions that one job sends to the Bitcoin node.
const maxSubmissions = 32

const (
	// After a submission fails, the next one waits for minRetryDelay. Each further failure doubles the delay.
	minRetryDelay protocols.Time = 1000
	maxRetryDelay protocols.Time = 30_000

	// FailureDelay is how long the node can fail to answer a payment's submissions before the member warns about it.
	FailureDelay protocols.Time = 30_000
)

// A Broadcast records the results of submitting a payment to this member's Bitcoin node. It never enters the log.
type Broadcast struct {
	// Sent is the txid of the last transaction that the node accepted or rejected, or zero. Refusal is the rejection,
	// if any. A call that fails changes neither.
	Sent    chainhash.Hash
	Refusal error

	// Accepted is the txid of the last transaction the node accepted, or zero. It may have been evicted since.
	Accepted chainhash.Hash
}

// A rejection is an error from Node.Submit that gives the node's verdict on the transaction. It's implemented by
// chain.RejectedError, which this package can't import because it must stay pure.
type rejection interface {
	error
	Permanent() bool
	IsAboutVersion() bool
}

// isRejected reports whether the node permanently rejected the last submitted transaction.
func (b Broadcast) isRejected() bool {
	r, ok := errors.AsType[rejection](b.Refusal)
	return ok && r.Permanent()
}

// A submission is a transaction to send to the node. The broadcast job fills in the node's response.
type submission struct {
	payment PaymentID
	txid    chainhash.Hash
	tx      *wire.MsgTx

	// isRacing is true if the transaction cancels the payment or drops payees, so it has to beat the original.
	isRacing bool

	// isShared is true if the transaction pays several payouts. blame is the result of findBlame.
	isShared bool
	blame    *wire.TxOut

	// isTried is false if the job skipped this submission. Otherwise, refusal is set if the node rejected the
	// transaction, and failure is set if we don't know whether it did.
	isTried bool
	refusal error
	failure error
}

// A failure describes a payment's unanswered submissions since the node last gave a verdict on it. It's zero if there
// haven't been any.
type failure struct {
	txid chainhash.Hash // the latest transaction that got no answer
	err  error

	warnAt     protocols.Time // FailureDelay after the first one
	isReported bool
}

func (f failure) isPersistent(now protocols.Time) bool { return f.err != nil && now >= f.warnAt }

// A backoff delays submissions after a failure, until retryAt or the next block. All payments share one, so a
// struggling node gets the same number of retries however many are pending.
type backoff struct {
	delay   protocols.Time
	retryAt protocols.Time
	tip     chainhash.Hash // the state's tip when the latest job started
}

// resend schedules the signed attempt for resubmission without waiting for a new block.
func (prog *progress) resend() { prog.sentAtTip = chainhash.Hash{} }

// startBroadcast sends each pending payment's newest signed attempt to the node, until the node has given a verdict at
// the current chain tip (spec wallet-15). It returns when to call it again.
func (r *Reactor) startBroadcast(now protocols.Time, fx *module.Effects, unconfirmed []Payment) protocols.Time {
	_, tip := r.module.chain.Tip()
	due := r.dueForBroadcast(tip, unconfirmed)
	if len(due) == 0 || r.isBroadcasting {
		return protocols.Never
	}

	// A job skips submissions after a failure. Payments take turns, so one that always fails can't hold up the others.
	slices.SortStableFunc(due, func(a, b Payment) int {
		first, second := r.progressOf(a), r.progressOf(b)
		return cmp.Or(
			xslices.TrueFirst(first.isUrgent, second.isUrgent),
			xslices.TrueFirst(a.isOriginalRevoked(), b.isOriginalRevoked()),
			cmp.Compare(first.turn, second.turn),
		)
	})
	if now < r.backoff.retryAt && tip == r.backoff.tip && !r.progressOf(due[0]).isUrgent {
		return r.backoff.retryAt
	}

	r.backoff.tip = tip
	var batch []submission
	for _, p := range due[:min(len(due), maxSubmissions)] {
		progress := r.progressOf(p)
		progress.sentAtTip = tip
		s := submission{
			payment:  p.ID,
			txid:     p.Attempts[progress.signed].TxID,
			tx:       r.assemble(p, progress.signed),
			isRacing: p.isOriginalRevoked(),
			isShared: len(r.module.payouts(p, p.Attempts[progress.signed])) > 1,
		}
		if s.isRacing && progress.isUrgent {
			r.backoff.delay = 0 // If it fails, it shouldn't inherit a long delay from earlier failures.
		}
		batch = append(batch, s)
	}

	r.isBroadcasting = true
	node := r.cfg.Node
	fx.Work = append(fx.Work, protocols.Job{ID: "broadcast", Run: func() any { return submit(node, batch) }})
	return protocols.Never
}

// dueForBroadcast returns the payments that should be sent to the node.
func (r *Reactor) dueForBroadcast(tip chainhash.Hash, unconfirmed []Payment) []Payment {
	isReady := len(unconfirmed) > 0 && r.cfg.Chain.Ready() == nil

	// A cancellation can't wait for a node with an old tip, because the next block may confirm the original.
	height, _ := r.module.chain.Tip()
	node, err := r.cfg.Chain.NodeStatus()
	canRace := err == nil && node.Height >= height

	var due []Payment
	for _, p := range unconfirmed {
		progress := r.progressOf(p)
		canSend := isReady || (canRace && p.isOriginalRevoked())
		if !canSend {
			progress.resend() // A node that comes back may have lost its mempool.
		}

		switch {
		case p.State != Pending || progress.signed == noAttempt || p.isRevoked(progress.signed):
			progress.failure = failure{} // There's nothing to retry.
		case canSend && progress.sentAtTip != tip:
			due = append(due, p)
		}
	}
	return due
}

// submit sends a batch to the node and fills in the responses. After a failure it skips the submissions of the same
// kind, racing or not, because the node may be overloaded. It still tries the other kind, or a cancellation that always
// fails would block every other payment.
func submit(node Node, batch []submission) []submission {
	hasFailed := make(map[bool]bool) // by isRacing
	for i := range batch {
		s := &batch[i]
		if hasFailed[s.isRacing] {
			continue
		}

		s.isTried = true
		err := node.Submit(s.tx)
		if _, isRejected := errors.AsType[rejection](err); err != nil && !isRejected {
			s.failure = err
			hasFailed[s.isRacing] = true
			continue
		}
		s.refusal = err
	}

	for i, s := range batch { // This comes last, so that it doesn't delay the transactions.
		batch[i].blame = findBlame(node, s)
	}
	return batch
}

// isRevoked reports whether the newest attempt cancels attempt i or drops some of its payees. Members stop broadcasting
// a revoked attempt even before its replacement is signed, so they don't help confirm something the operators canceled
// (spec wallet-16).
func (p Payment) isRevoked(i int) bool {
	a := p.Attempts[i]
	newest := p.Newest()
	if a.TxID == newest.TxID {
		return false
	}

	before, _ := a.payees()
	after, _ := newest.payees()
	cancels := newest.Cancels && !a.Cancels
	dropsPayees := len(after) < len(before)
	return cancels || dropsPayees
}

// isOriginalRevoked reports whether the payment's first attempt is revoked.
func (p Payment) isOriginalRevoked() bool { return p.isRevoked(0) }

// recordSubmissions stores the node's responses when the broadcast job finishes. It only returns events for newly
// accepted or rejected transactions, so that retries don't repeat them.
func (r *Reactor) recordSubmissions(now protocols.Time, batch []submission) []module.Event {
	r.isBroadcasting = false
	if slices.ContainsFunc(batch, func(s submission) bool { return s.failure != nil }) {
		r.backoff.delay = min(max(2*r.backoff.delay, minRetryDelay), maxRetryDelay)
		r.backoff.retryAt = now + r.backoff.delay
	} else {
		r.backoff = backoff{}
	}

	var events []module.Event
	for _, s := range batch {
		prog := r.progress[s.payment]
		if prog == nil {
			continue
		}

		if !s.isTried {
			prog.resend()
			continue
		}
		if p, isOpen := r.module.Payment(s.payment); isOpen && (!prog.isSigned() || p.Newest().TxID == s.txid) {
			prog.isUrgent = false // unless a newer attempt was signed during the job
		}
		if s.failure != nil {
			r.recordFailure(now, prog, s)
			continue
		}

		prog.failure = failure{}
		prog.blame = s.blame
		if r.isLeftToOthers(s) {
			prog.Broadcast = Broadcast{Sent: prog.Accepted, Accepted: prog.Accepted}
			continue
		}

		wasReported := prog.Sent == s.txid && prog.isRejected()
		prog.Sent = s.txid
		prog.Refusal = s.refusal
		if p, isOpen := r.module.Payment(s.payment); isOpen && s.refusal == nil && prog.Accepted != s.txid {
			events = append(events, Accepted{Payment: p, TxID: s.txid})
		}
		if s.refusal == nil {
			prog.Accepted = s.txid
		}
		if prog.isRejected() && !wasReported {
			events = append(events, Rejected{Payment: s.payment, TxID: s.txid, Err: s.refusal})
		}
	}
	return events
}

// recordFailure schedules a retry. It leaves the node's last verdict in place, so a failure can't hide a rejection.
func (r *Reactor) recordFailure(now protocols.Time, prog *progress, s submission) {
	if prog.failure.err == nil {
		prog.failure.warnAt = now + FailureDelay
	}
	prog.failure.txid = s.txid
	prog.failure.err = s.failure

	r.failures++
	prog.turn = r.failures
	prog.resend()
}

// reportFailures emits [Unanswered] once for each failure that persists. It returns when the next one would be due.
func (r *Reactor) reportFailures(now protocols.Time, fx *module.Effects, unconfirmed []Payment) protocols.Time {
	deadline := protocols.Never
	for _, p := range unconfirmed {
		f := &r.progressOf(p).failure
		switch {
		case f.err == nil || f.isReported:
		case f.isPersistent(now):
			f.isReported = true
			fx.Out = append(fx.Out, Unanswered{Payment: p.ID, TxID: f.txid, Err: f.err})
		default:
			deadline = min(deadline, f.warnAt)
		}
	}
	return deadline
}

// isLeftToOthers reports whether the node only rejected a transaction for having version 3, as btcd always does, while
// enough other members can broadcast it. That's expected, and doesn't need the operator's attention (spec chain-7).
func (r *Reactor) isLeftToOthers(s submission) bool {
	rejected, ok := errors.AsType[rejection](s.refusal)
	return ok && rejected.IsAboutVersion() && s.tx.Version == 3 && r.module.chain.RelaysTRUC()
}
