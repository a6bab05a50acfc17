package wallet

import (
	"fmt"
	"maps"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxBumpObservations is the maximum number of fee bumps that a member votes for at a time, oldest payment first. A
// command can only carry so many observations, and this limit leaves most of them to other modules. The next bumps
// follow as soon as these are decided.
const maxBumpObservations = 64

// ChainReactor is the subset of [chainstate.Reactor] that the wallet's reactor uses.
type ChainReactor interface {
	// Ready returns an error unless this member's Bitcoin node is synced and the state has processed nearly all its
	// blocks.
	Ready() error

	// AtTip reports whether the state and this member's Bitcoin node have the same tip.
	AtTip() bool

	// NodeStatus returns the node's response to the last poll.
	NodeStatus() (chainstate.NodeStatus, error)

	// These report what the node knows beyond the state. They're only used to inform the operator.
	WatchSpends(outputs func() []wire.OutPoint)
	SpendOf(output wire.OutPoint) (chainstate.NodeSpend, bool)
	CheckSpends(output wire.OutPoint) error
	HasReplaced(height bitcoin.Height) bool
}

// A Node broadcasts transactions. Every chainstate.Node is a Node. It's only called from jobs.
type Node interface {
	// Submit returns nil if the node accepted the transaction or already has it. If the node rejected it, the error is
	// a chain.RejectedError. Any other error means that the call failed, and the reactor tries again.
	Submit(tx *wire.MsgTx) error
}

// ReactorConfig configures a [Reactor].
type ReactorConfig struct {
	Chain  ChainReactor
	Node   Node
	Pauses *pause.Reactor

	// Name returns a member's name for use in wait reasons, or "". It may be nil.
	Name func(module.MemberID) string
}

// A Hold lets an owner's reactor keep this member from signing p.Newest() for now. It returns the reason for the delay,
// or nil. It's called often, so it must be fast. local is the wallet's Local.
type Hold func(local module.Local, p Payment) error

// SetHold registers the [Hold] for owner's payments.
func (r *Reactor) SetHold(owner string, hold Hold) { r.holds[owner] = hold }

// A Reactor does one member's work for all payments: it signs, broadcasts and votes for fee bumps. It implements
// [module.Reactor], [module.Service] and [module.Signer], and leaves every proposal to the operator.
type Reactor struct {
	module.Passive

	module *Module
	cfg    ReactorConfig
	holds  map[string]Hold

	// progress contains this member's signing and broadcast state for each unconfirmed payment. Advance prunes all
	// other payments, and prunedRevision is the module's revision as of the last time it did so.
	progress       map[PaymentID]*progress
	prunedRevision uint64

	signatures signatureStore

	// isBroadcasting is set while a job is talking to the node. Only one such job runs at a time, so a hung node can't
	// delay signing jobs.
	isBroadcasting bool

	// backoff is zero unless the last broadcast job had a failure. failures counts all failed submissions.
	backoff  backoff
	failures uint64
}

var _ interface {
	module.Reactor
	module.Service
	module.Signer
} = (*Reactor)(nil)

// noAttempt is used in place of an attempt index if this member doesn't have the signatures for any attempt.
const noAttempt = -1

// A progress is this member's local state for one unconfirmed payment.
type progress struct {
	// attempts is the payment's attempt count as of the last time the next three fields were reset.
	attempts int

	// signed is the index of the newest attempt that this member has signatures for, or noAttempt.
	signed int

	// tasks contains the newest attempt's signing tasks. It's nil until a job has computed the sighashes. isHashing is
	// set while that job is running.
	tasks     []module.SigningTask
	isHashing bool

	// sentAtTip is the state's tip when this member last sent the signed attempt to its node, or zero if the attempt
	// should be sent now.
	sentAtTip chainhash.Hash
	Broadcast
	failure failure
	blame   *wire.TxOut // the output that explains Refusal, or nil

	// turn orders the due payments that have the same priority, lowest first. It's Reactor.failures as of the signed
	// attempt's last failure, or zero.
	turn uint64

	// isUrgent is set from when an attempt is signed until it has been tried once. It may be a cancellation that's
	// racing the original, so it goes first and doesn't wait for a retry.
	isUrgent bool

	// bumpError caches the result of Module.bumpTo as of revision bumpRevision.
	bumpError    error
	bumpRevision uint64

	// label caches the result of Module.Label.
	label string

	report report
}

func (prog *progress) isSigned() bool { return prog.signed == prog.attempts-1 }

// NewReactor returns a member's reactor. Call Start before any other method.
func NewReactor(m *Module, cfg ReactorConfig) *Reactor {
	r := &Reactor{
		module:     m,
		cfg:        cfg,
		holds:      make(map[string]Hold),
		progress:   make(map[PaymentID]*progress),
		signatures: newSignatureStore(),
	}
	cfg.Chain.WatchSpends(r.conflictInputs)
	return r
}

// Start loads the signatures stored by earlier runs.
func (r *Reactor) Start(records []protocols.Record) error { return r.signatures.load(records) }

// progressOf returns this member's state for an unconfirmed payment, updated for its newest attempt.
func (r *Reactor) progressOf(p Payment) *progress {
	prog := r.progress[p.ID]
	if prog == nil {
		prog = new(progress)
		r.progress[p.ID] = prog
	}
	if prog.attempts != len(p.Attempts) {
		prog.attempts = len(p.Attempts)
		prog.signed = r.newestSigned(p)
		prog.tasks = nil
		prog.isHashing = false
	}
	return prog
}

// Desired returns the fee bumps that this member votes for.
func (r *Reactor) Desired(local module.Local) (directOps, observations [][]byte) {
	if !r.cfg.Chain.AtTip() {
		return nil, nil
	}

	for _, p := range r.module.AllUnconfirmed() {
		if len(observations) == maxBumpObservations {
			break
		}
		if r.progressOf(p).isSigned() && r.checkSigning(local, p) == nil && r.checkBump(p) == nil {
			bump := bumpObservation{payment: p.ID, attempts: len(p.Attempts)}
			observations = append(observations, codec.Write(bump.layout))
		}
	}
	return nil, observations
}

// checkBump returns the reason the state would reject a fee bump. It only asks the owner once per revision.
func (r *Reactor) checkBump(p Payment) error {
	if !r.module.isBumpDue(p) {
		return ErrNotDue
	}
	return r.checkBumpLimits(p)
}

// checkBumpLimits returns the error that would block a pending payment's bump if one were due now, or nil.
func (r *Reactor) checkBumpLimits(p Payment) error {
	prog := r.progressOf(p)
	if prog.bumpRevision != r.module.revision {
		_, prog.bumpError = r.module.bumpTo(p, followMarket)
		prog.bumpRevision = r.module.revision
	}
	return prog.bumpError
}

// Describe returns a one-line summary of a proposal, including any warning for the operator.
func (r *Reactor) Describe(proposal []byte) string {
	parsed, _ := ParseProposal(proposal) // A malformed proposal has no action and is reported below.
	switch parsed.Action {
	case Abandon:
		return fmt.Sprintf("abandon payment %d; if its lost UTXO comes back, its payees could be paid twice",
			parsed.Payment)
	case Resume:
		return fmt.Sprintf("resume spending after unrecognized transaction %v; first cancel any payouts it paid",
			parsed.TxID)
	case Cancel:
		return fmt.Sprintf("cancel payment %d", parsed.Payment)
	case Bump:
		return fmt.Sprintf("raise the fee rate of payment %d to %v", parsed.Payment, parsed.Rate)
	}
	return ErrMalformed.Error()
}

// Handle processes job results. The wallet doesn't exchange any messages of its own.
func (r *Reactor) Handle(local module.Local, input module.Input) module.Effects {
	if done, ok := input.(module.JobDone); ok {
		switch result := done.Result.(type) {
		case sighashResult:
			if prog := r.progress[result.payment]; prog != nil && prog.attempts == result.attempts {
				prog.tasks = result.tasks
				prog.isHashing = false
			}
		case []submission:
			return module.Effects{Out: r.recordSubmissions(local.Now(), result)}
		}
	}
	return module.Effects{}
}

// Advance starts any jobs that are due and deletes the signatures of ended payments.
func (r *Reactor) Advance(local module.Local) (fx module.Effects, changed bool, deadline protocols.Time) {
	if r.prunedRevision != r.module.revision {
		r.prunedRevision = r.module.revision
		maps.DeleteFunc(r.progress, func(id PaymentID, _ *progress) bool {
			p, ok := r.module.Payment(id)
			return !ok || !p.State.IsUnconfirmed()
		})
		fx.Persist = r.signatures.prune(r.module)
	}

	unconfirmed := r.module.AllUnconfirmed()
	r.startHashing(&fx, unconfirmed)
	retryAt := r.startBroadcast(local.Now(), &fx, unconfirmed)
	warnAt := r.reportFailures(local.Now(), &fx, unconfirmed)
	reportAt := r.reportConfirmations(local.Now(), &fx, unconfirmed)
	return fx, false, min(retryAt, warnAt, reportAt)
}
