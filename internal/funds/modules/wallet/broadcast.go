package wallet

import (
	"errors"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxSubmissions is the maximum number of transactions that one job sends to the Bitcoin node.
const maxSubmissions = 32

// A Broadcast records the results of submitting a payment to this member's Bitcoin node. It never enters the log.
type Broadcast struct {
	// Sent is the txid of the last transaction submitted, or zero. Refusal is the error the node returned for it, if
	// any.
	Sent    chainhash.Hash
	Refusal error

	// Accepted is the txid of the last transaction the node accepted, or zero. It may have been evicted since.
	Accepted chainhash.Hash
}

// A rejection is an error from Node.Submit that knows whether it's permanent. It's implemented by chain.RejectedError,
// which this package can't import because it must stay pure.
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
	refusal error
}

// resend schedules the signed attempt for resubmission without waiting for a new block.
func (prog *progress) resend() { prog.sentAtTip = chainhash.Hash{} }

// startBroadcast sends each pending payment's newest signed attempt to the node, once per chain tip (spec wallet-15).
func (r *Reactor) startBroadcast(fx *module.Effects, unconfirmed []Payment) {
	_, tip := r.module.chain.Tip()
	isReady := len(unconfirmed) > 0 && r.cfg.Chain.Ready() == nil

	var batch []submission
	for _, p := range unconfirmed {
		progress := r.progressOf(p)
		if !isReady {
			progress.resend() // A node that comes back may have lost its mempool.
			continue
		}
		if progress.signed == noAttempt || p.isRevoked(progress.signed) {
			continue
		}

		isDue := p.State == Pending && progress.sentAtTip != tip
		hasRoom := !r.isBroadcasting && len(batch) < maxSubmissions
		if isDue && hasRoom {
			progress.sentAtTip = tip
			txid := p.Attempts[progress.signed].TxID
			batch = append(batch, submission{payment: p.ID, txid: txid, tx: r.assemble(p, progress.signed)})
		}
	}
	if len(batch) == 0 {
		return
	}

	r.isBroadcasting = true
	node := r.cfg.Node
	fx.Work = append(fx.Work, protocols.Job{ID: "broadcast", Run: func() any {
		for i := range batch {
			batch[i].refusal = node.Submit(batch[i].tx)
		}
		return batch
	}})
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
func (r *Reactor) recordSubmissions(batch []submission) []module.Event {
	r.isBroadcasting = false

	var events []module.Event
	for _, s := range batch {
		prog := r.progress[s.payment]
		if prog == nil {
			continue
		}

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

// isLeftToOthers reports whether the node only rejected a transaction for having version 3, as btcd always does, while
// enough other members can broadcast it. That's expected, and doesn't need the operator's attention (spec wallet-15).
func (r *Reactor) isLeftToOthers(s submission) bool {
	rejected, ok := errors.AsType[rejection](s.refusal)
	return ok && rejected.IsAboutVersion() && s.tx.Version == 3 && r.module.chain.RelaysTRUC()
}
