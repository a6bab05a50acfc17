package signer

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file implements double-sign protection. A protected key must never sign two payloads for the same reference (a
// withdrawal number, for example), even if validators approve both. An approval therefore isn't enough for a member to
// sign. It only lets the member vote to bind the reference to the request's digest. The log accepts the first binding,
// and members only sign the payload that won (spec signer-15).

// Reasons for the verdicts imposed by a binding.
const (
	reasonBound = "approved only because the reference is bound to this payload"
	reasonLost  = "the reference is too old or bound to another payload"
)

// A Winner is the request that the log has bound a reference to.
type Winner struct {
	ID  module.Hash
	Key string

	// Payload is the zero value if it was dropped from the state, or if Key is a different key in the series (spec
	// signer-15).
	Payload Payload
}

// winner returns the winner for a request's reference, or the zero value if this member's state doesn't have one.
func (r *Reactor) winner(req *trackedRequest) Winner {
	b, _ := r.cfg.Module.bindings.get(req.Key, req.Reference)
	w := Winner{ID: b.request, Key: b.key}
	if b.key == req.Key { // The caller may not be allowed to see another key's payloads (spec signer-15).
		w.Payload = r.cfg.Module.bindings.payload(b)
	}
	return w
}

// LowWatermark returns the highest reference that's too old in key's series, or "" if there isn't one (spec signer-22).
func (r *Reactor) LowWatermark(key string) string {
	s, _ := r.cfg.Module.bindings.series.Get(seriesPrefix(key))
	return s.watermark
}

// finishLost ends one of this member's requests because its reference is too old or bound to another payload.
func (r *Reactor) finishLost(local module.Local, fx *module.Effects, req *trackedRequest) {
	if b, _ := r.cfg.Module.bindings.get(req.Key, req.Reference); b.isTooOld() {
		r.finish(local, fx, req, ReferenceTooOld, ErrReferenceTooOld.Error())
	} else {
		reason := fmt.Sprintf("the reference is bound to a conflicting request for key %q", b.key)
		r.finish(local, fx, req, ReferenceConflict, reason)
	}
}

// checkComplete stops this member from using up a free reference on a PSBT with an input that may be the key's own, but
// that would be left unsigned for lack of a derivation (spec signer-14).
func (r *Reactor) checkComplete(p *plan, reference string) error {
	_, isBound := r.cfg.Module.bindings.get(p.key.Name, reference)
	if p.kind != PSBT || reference == "" || isBound {
		return nil
	}

	packet := p.packet.Packet()
	for _, other := range bitcoin.OtherInputs(packet, p.slots) {
		in := &packet.Inputs[other.Input]
		isSigned := in.FinalScriptWitness != nil || in.TaprootKeySpendSig != nil || in.TaprootScriptSpendSig != nil
		if txscript.IsPayToTaproot(other.Spent.PkScript) && !isSigned && in.TaprootBip32Derivation == nil {
			return fmt.Errorf("input %d would be left unsigned, and the key only signs once per reference; "+
				"add that input's BIP 32 derivation, or have its owner sign it first", other.Input)
		}
	}
	return nil
}

// A bindingState describes how an open request relates to the bindings in this member's state.
type bindingState uint8

const (
	unreferenced bindingState = iota // the request has no reference
	unbound                          // the reference is free, or the digest hasn't been computed yet
	won                              // the reference is bound to the request's digest
	lost                             // the reference is too old or bound to another digest
)

func (r *Reactor) bindingState(req *trackedRequest) bindingState {
	if req.Reference == "" {
		return unreferenced
	}

	b, ok := r.cfg.Module.bindings.get(req.Key, req.Reference)
	switch {
	case !ok || req.review.plan == nil:
		return unbound
	case b.digest == req.review.plan.digest:
		return won
	}
	return lost
}

// isSignable reports whether the bindings allow an open request to be signed (spec signer-14).
func (r *Reactor) isSignable(req *trackedRequest) bool {
	return req.Reference == "" || r.bindingState(req) == won
}

// followBinding reports whether the log has decided a request's reference. If so, the decision replaces this member's
// verdict, even if its validator refused (spec signer-16).
func (r *Reactor) followBinding(local *frozenLocal, fx *module.Effects, req *trackedRequest) bool {
	s := r.bindingState(req)
	isDecided := s == won || s == lost
	if !isDecided || local.hasObstacle(req) {
		return false
	}

	req.review.cancelValidation(fx)
	if s == lost {
		// Don't answer Refuse. A proposer that's behind on the log would end the request as refused, and its caller
		// wouldn't find out about the winner.
		setVerdict(fx, req, Verdict{Vote: RetryLater, Cause: CauseBinding, Reason: reasonLost})
	} else if req.review.verdict.Vote != Approve {
		setVerdict(fx, req, Verdict{Vote: Approve, Cause: CauseBinding, Reason: reasonBound})
	}
	return true
}

// advanceBinding updates whether this member is voting for an open request's binding and whether it's proposing it. It
// reports whether either changed.
func (r *Reactor) advanceBinding(local *frozenLocal, req *trackedRequest) (changed bool) {
	v := req.review
	if r.bindingState(req) != unbound || v.plan == nil {
		return false
	}

	if v.proposal == nil {
		p := bindProposal{
			request:   req.ID,
			digest:    v.plan.digest,
			key:       req.Key,
			reference: req.Reference,
			publicKey: req.PublicKey,
			payload:   codec.Write(req.Payload.layout),
		}
		v.proposal = codec.Write(p.layout)
	}

	if isApproved := local.isApproved(req); isApproved != v.votesYes {
		v.votesYes = isApproved
		changed = true
	}

	if req.own != nil && !v.isProposed && r.shouldPropose(local, req) {
		v.isProposed = true
		r.mayProposeEarly = false
		changed = true
	}
	return changed
}

// shouldPropose reports whether it's time to propose the binding for one of this member's requests (spec signer-15).
func (r *Reactor) shouldPropose(local *frozenLocal, req *trackedRequest) bool {
	// Validators nearly always agree, so we can save a round trip by not waiting for the other verdicts. That doesn't
	// apply to operators, who can take hours to answer.
	isLikelyToPass := r.mayProposeEarly && r.cfg.HasValidator && req.review.votesYes
	if isLikelyToPass && len(req.review.proposal) <= maxEarlyProposal {
		return true
	}
	return len(req.own.voters(local.committee, Approve)) >= local.committee.Threshold()
}

// Proposing implements [module.Proposer]. It lists the bindings that this member has decided to propose and that the
// log hasn't decided yet.
func (r *Reactor) Proposing(module.Local) []module.OwnProposal {
	var own []module.OwnProposal
	for _, req := range r.open {
		if req.review.isProposed && r.bindingState(req) == unbound {
			own = append(own, module.OwnProposal{Key: req.ID, Body: req.review.proposal, Deadline: req.Deadline})
		}
	}
	return own
}

// Review implements [module.Reactor]. It only approves a proposal that exactly matches the one this member computed
// from an approved request. It never votes no, because that would be final and the request may still be in transit.
func (r *Reactor) Review(local module.Local, motion module.Motion) error {
	var p bindProposal
	if err := codec.Parse(motion.Body, p.layout); err != nil {
		return err
	}

	req := r.byID[p.request]
	if req == nil || req.Proposer != motion.Author {
		return module.ErrUndecided
	}
	// If the proposal could outlast the request, a faulty proposer could collect votes now and complete the binding
	// with its own vote days later.
	if req.Deadline != motion.Deadline {
		return module.ErrUndecided
	}
	if !r.freeze(local).isApproved(req) {
		return module.ErrUndecided
	}
	// The module never decodes payloads, so only this comparison ties the digest to what was approved (spec signer-15).
	if !bytes.Equal(motion.Body, req.review.proposal) {
		return module.ErrUndecided
	}

	r.votedAt[motion.ID] = local.Now()
	return nil
}

// Desired implements [module.Reactor]. The signer has no direct operations or observations, but this is where it finds
// the votes to retract: those for requests that this member has dropped or no longer approves. Otherwise, a faulty
// proposer could use them to complete a binding later (spec signer-15).
func (r *Reactor) Desired(local module.Local) (directOps, observations [][]byte) {
	maps.DeleteFunc(r.votedAt, func(_ module.ProposalID, at protocols.Time) bool { return at < local.LastCommand() })

	r.retractions = nil
	for _, open := range local.Proposals() {
		if slices.Contains(open.Yes, local.Self()) && r.isUnwanted(local, open.Motion) {
			r.retractions = append(r.retractions, open.ID)
		}
	}
	return nil, nil
}

// isUnwanted reports whether a proposal can still bind its reference, but this member doesn't approve the request.
func (r *Reactor) isUnwanted(local module.Local, motion module.Motion) bool {
	p, err := r.cfg.Module.checkProposal(motion)
	if err != nil {
		return false
	}
	req := r.byID[p.request]
	return req == nil || !r.freeze(local).isApproved(req)
}

// Retractions implements [module.Reactor].
func (r *Reactor) Retractions() []module.ProposalID { return r.retractions }

// mayHaveVoted reports whether this member's yes vote on a proposal is in the log or could still get there. A signed
// command stays valid until the log applies another one from the same member (spec replica-6).
func (r *Reactor) mayHaveVoted(local module.Local, open module.OpenProposal) bool {
	votedAt, hasVoted := r.votedAt[open.ID]
	mayBeInFlight := local.LastCommand() == protocols.Never || (hasVoted && local.LastCommand() <= votedAt)
	return mayBeInFlight || slices.Contains(open.Yes, local.Self())
}

// StaleVotes returns the open proposals to bind a reference where this member's yes vote may still count, even though
// it no longer approves the request. A proposal drops off the list once the log records the retraction or decides the
// reference.
func (r *Reactor) StaleVotes(local module.Local) []module.ProposalID {
	if !local.Committee().Has(local.Self()) {
		return nil
	}

	var stale []module.ProposalID
	for _, open := range local.Proposals() {
		if r.mayHaveVoted(local, open) && r.isUnwanted(local, open.Motion) {
			stale = append(stale, open.ID)
		}
	}
	return stale
}
