package wallet

import (
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file compares payments with this member's Bitcoin node, which knows more than the state while the log is halted.
// The result is only shown to the operator, and never affects a vote or a signature (spec wallet-20).

// ReportDelay is how long the log can fail to record a confirmation before the reactor emits [Unrecorded].
const ReportDelay protocols.Time = 30_000

// A Verdict says whether this member's Bitcoin node has confirmed a payment.
type Verdict string

// Verdicts. The zero value means that the node has nothing to add to a payment that the state no longer waits for.
const (
	NodeUnconfirmed Verdict = "unconfirmed" // none of the attempts is in the node's best chain
	NodeConfirmed   Verdict = "confirmed"   // an attempt is in a block
	NodeReplaced    Verdict = "replaced"    // an attempt is in a block, but it doesn't pay the payees in question
	NodeConflicted  Verdict = "conflicted"  // another transaction has spent the conflict input
	NodeChecking    Verdict = "checking"    // the member is still reading the node's latest blocks
	NodeUnknown     Verdict = "unknown"     // there's a problem with the node
	NodeReorganized Verdict = "reorganized" // the state has the payment in a block that the node has replaced
)

// IsMined reports whether the node has a block that decides the payment.
func (v Verdict) IsMined() bool {
	return v == NodeConfirmed || v == NodeReplaced || v == NodeConflicted
}

// A Confirmation is what this member's Bitcoin node knows about a payment, beyond what the log has recorded.
type Confirmation struct {
	Verdict Verdict

	// NodeSpend is the transaction that spends the conflict input. It's set if Verdict.IsMined, for NodeUnknown if
	// the node had confirmed one before it failed, and for NodeReorganized if one of the node's new blocks has one.
	chainstate.NodeSpend

	// Attempt is that transaction's index in Payment.Attempts. It's only valid for NodeConfirmed and NodeReplaced.
	Attempt int

	// These describe that attempt. isRecorded means that the state has it too, in the block that the node replaced.
	isNewest, isRevoked, isRecorded bool

	// isOnOtherBranch is true if the node has replaced any of the state's blocks.
	isOnOtherBranch bool

	// problem is the reason for NodeChecking or NodeUnknown.
	problem error
}

// conflictInputs lists the outputs whose spends decide the payments that are unconfirmed or reorganized.
func (r *Reactor) conflictInputs() []wire.OutPoint {
	var outputs []wire.OutPoint
	for _, p := range r.module.AllUnconfirmed() {
		outputs = append(outputs, p.Conflict)
	}
	if !r.isOnOtherBranch() {
		return outputs
	}

	for p := range r.module.Payments() {
		if r.isReorganized(p) {
			outputs = append(outputs, p.Conflict)
		}
	}
	return outputs
}

func (r *Reactor) isOnOtherBranch() bool {
	height, _ := r.module.chain.Tip()
	return r.cfg.Chain.HasReplaced(height)
}

// isReorganized reports whether the node has replaced the block that decides a payment in the state.
func (r *Reactor) isReorganized(p Payment) bool {
	return (p.State == Confirmed || p.State == Conflicted) && r.cfg.Chain.HasReplaced(p.Height)
}

func (r *Reactor) confirmationOf(p Payment) Confirmation {
	isReorganized := r.isReorganized(p)
	if !p.State.IsUnconfirmed() && !isReorganized {
		return Confirmation{}
	}

	spend, isSpent := r.cfg.Chain.SpendOf(p.Conflict)
	c := Confirmation{
		NodeSpend:       spend,
		Attempt:         slices.IndexFunc(p.Attempts, func(a Attempt) bool { return a.TxID == spend.TxID }),
		isOnOtherBranch: r.isOnOtherBranch(),
		problem:         r.cfg.Chain.CheckSpends(p.Conflict),
	}
	if c.Attempt >= 0 {
		c.isNewest = c.Attempt == len(p.Attempts)-1
		c.isRevoked = p.isRevoked(c.Attempt)
		c.isRecorded = p.State == Confirmed && c.Attempt == p.MinedIndex
	}

	switch {
	case isReorganized:
		c.Verdict = NodeReorganized
	case errors.Is(c.problem, chainstate.ErrUnread):
		c.Verdict = NodeChecking
	case c.problem != nil:
		c.Verdict = NodeUnknown
	case !isSpent:
		c.Verdict = NodeUnconfirmed
	case c.Attempt < 0:
		c.Verdict = NodeConflicted
	case p.Attempts[c.Attempt].Cancels:
		c.Verdict = NodeReplaced
	default:
		c.Verdict = NodeConfirmed
	}
	return c
}

// IsConclusive reports whether the deciding block is too deep for a reorg to be a practical concern. No depth is
// enough if the node disagrees with the state, because the node may be the one that's on the wrong branch.
func (c Confirmation) IsConclusive() bool {
	return c.Verdict.IsMined() && c.Confirmations >= chainstate.SafeDepth && !c.isOnOtherBranch
}

// Summary describes the node's answer in a few words, to follow the payment's state. It returns "" if the node agrees
// with the state.
func (c Confirmation) Summary() string {
	switch c.Verdict {
	case NodeConfirmed:
		return "confirmed by your Bitcoin node " + c.where()
	case NodeReplaced:
		return "not paid: your Bitcoin node confirmed its replacement " + c.where()
	case NodeConflicted:
		return "your Bitcoin node confirmed a conflicting transaction " + c.where()
	case NodeChecking:
		return "checking the latest blocks"
	case NodeUnknown:
		return "can't tell whether it has confirmed"
	case NodeReorganized:
		if c.Height != 0 {
			return "but your Bitcoin node has replaced its block and confirmed " + c.successor() + " " + c.where()
		}
		return "but your Bitcoin node has replaced its block"
	case NodeUnconfirmed:
	}
	return ""
}

// Description explains the node's answer in full. It returns "" if the node agrees with the state.
func (c Confirmation) Description() string {
	confirmed := func(what string) string {
		return fmt.Sprintf("this member's Bitcoin node has confirmed %s %v %s", what, c.TxID, c.where())
	}

	switch {
	case c.Verdict == NodeConfirmed && c.isNewest:
		return confirmed("transaction")
	case c.Verdict == NodeConfirmed && c.isRevoked:
		return confirmed("the original transaction") + ", ahead of its replacement"
	case c.Verdict == NodeConfirmed:
		return confirmed("the earlier transaction") + ", so the fee bump wasn't needed"
	case c.Verdict == NodeReplaced:
		return confirmed("the replacement") + ", so the original wasn't paid"
	case c.Verdict == NodeConflicted:
		return confirmed("the conflicting transaction") + "; look it up to see who was paid"
	case c.Verdict == NodeReorganized && c.Height != 0:
		return fmt.Sprintf("this member's Bitcoin node has replaced the block that decided it, and confirmed %s: %v %s",
			c.successor(), c.TxID, c.where())
	case c.Verdict == NodeReorganized:
		return "this member's Bitcoin node has replaced the block that decided it, so the outcome may change"
	case c.problem != nil && c.Height != 0:
		return fmt.Sprintf("%v; it last reported transaction %v %s", c.problem, c.TxID, c.where())
	case c.problem != nil:
		return c.problem.Error()
	}
	return ""
}

// successor describes the transaction that decides a reorganized payment on the node's branch.
func (c Confirmation) successor() string {
	switch {
	case c.isRecorded:
		return "the same transaction again"
	case c.isRevoked:
		return "the original transaction instead"
	case c.Attempt >= 0:
		return "another of its transactions instead"
	}
	return "a conflicting transaction"
}

func (c Confirmation) where() string {
	if c.Confirmations == 1 {
		return fmt.Sprintf("in block %d (1 confirmation)", c.Height)
	}
	return fmt.Sprintf("in block %d (%d confirmations)", c.Height, c.Confirmations)
}

// Wait returns the wait for a payment that the node has decided. It's only valid if Verdict.IsMined.
func (c Confirmation) Wait() module.Wait {
	reason := WaitUnrecorded
	if c.Verdict == NodeConflicted {
		reason = WaitConflict
	}
	return module.Wait{Reason: reason, Until: "the log records that " + c.Description()}
}

// qualify adapts a wait that assumes the payment is unconfirmed to a member that can't tell. It keeps any wait that
// calls for action, because a cancellation may still be able to win.
func (c Confirmation) qualify(wait module.Wait) module.Wait {
	switch {
	case c.problem != nil && wait.Reason == WaitUnconfirmed:
		wait.Reason = WaitUnknown
		wait.Until = "it's known whether the transaction has confirmed; " + c.Description()
		wait.Members = nil
	case c.Verdict == NodeUnknown:
		wait.Until += "; this member can't tell whether it has already confirmed"
	}
	return wait
}

// IsMined reports whether this member's Bitcoin node has a block that decides an unconfirmed payment.
func (r *Reactor) IsMined(id PaymentID) bool {
	p, ok := r.module.Payment(id)
	return ok && r.confirmationOf(p).Verdict.IsMined()
}

// A report tracks what the operator has been told about a confirmation that the log hasn't recorded.
type report struct {
	spend  chainstate.NodeSpend // without its confirmations; zero if there's nothing to report
	dueAt  protocols.Time
	isSent bool
}

// reportConfirmations emits Unrecorded once for each lasting confirmation, and Reorged if a reorg then undoes it. It
// returns when the next event is due.
func (r *Reactor) reportConfirmations(now protocols.Time, fx *module.Effects, unconfirmed []Payment) protocols.Time {
	deadline := protocols.Never
	for _, p := range unconfirmed {
		last := &r.progressOf(p).report
		spend, isSpent := r.cfg.Chain.SpendOf(p.Conflict)
		if !isSpent && last.spend.Height == 0 {
			continue
		}
		c := r.confirmationOf(p)
		if c.problem != nil {
			continue
		}

		spend.Confirmations = 0
		if spend != last.spend {
			if last.isSent {
				fx.Out = append(fx.Out, Reorged{Payment: p, TxID: last.spend.TxID, Height: last.spend.Height})
			}
			*last = report{spend: spend, dueAt: now + ReportDelay}
		}

		switch {
		case !isSpent || last.isSent:
		case now < last.dueAt:
			deadline = min(deadline, last.dueAt)
		default:
			last.isSent = true
			fx.Out = append(fx.Out, r.unrecorded(p, c))
		}
	}
	return deadline
}

func (r *Reactor) unrecorded(p Payment, c Confirmation) Unrecorded {
	event := Unrecorded{Payment: p, Description: c.Description()}
	if c.Verdict == NodeConflicted {
		return event
	}

	paid := r.module.payouts(p, p.Attempts[c.Attempt])
	isPaid := func(name string) bool { return slices.Contains(paid, name) }
	unpaid := slices.DeleteFunc(r.module.payouts(p, p.Attempts[0]), isPaid)
	if len(paid) > 0 {
		event.Description += "; it pays " + joinNames(paid)
	}
	if len(unpaid) > 0 {
		event.Description += "; it doesn't pay " + joinNames(unpaid)
	}
	return event
}
