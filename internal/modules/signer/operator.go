package signer

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer/answers"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Errors returned by [Reactor.Answer].
var (
	ErrHasValidator = errors.New("signing requests are decided by this member's validator")
	ErrAnswered     = errors.New("this member already refused the request or an equivalent one")
	ErrPaused       = errors.New("this member is paused and cannot approve requests")
)

var errNotOpen = fmt.Errorf("%w: it has ended (and may be signed) or has not reached this member", ErrUnknownRequest)

var waitForOperator = module.Wait{Reason: WaitOperator, Until: "this member's operator answers a signing request"}

// Asked reports that a request has started waiting for the operator. The status omits the payload and context.
type Asked struct{ Status Status }

// AnswerParams contains the operator's arguments to [Reactor.Answer].
type AnswerParams struct {
	Verdict // Approve or Refuse

	// Coins is required to approve a PSBT. If it spends others, the approval counts as a refusal with OnlyThis.
	Coins []string

	// Credential identifies the caller for [Reactor.Revoke]. It's at most 255 bytes long.
	Credential string

	// Override changes an approval so that it only lifts the operator's refusal. It doesn't approve the request,
	// because a proposer could withhold the request while the operator is looking for it.
	Override bool

	// OnlyThis limits the refusal of an open request to just that request, as with a validator's refusal.
	OnlyThis bool
}

// Answer records the operator's verdict on a request (spec signer-18). It's idempotent. An approval takes effect at the
// same point a validator's would. A refusal replaces any approval and blocks all equivalent requests.
//
// It can return ErrInvalid or ErrUnknownRequest. An approval can also fail with ErrHasValidator, ErrAnswered or
// ErrPaused.
func (r *Reactor) Answer(local module.Local, id module.Hash, p AnswerParams) (fx module.Effects, err error) {
	p.Verdict = p.printable()
	switch {
	case p.Vote == Refuse:
		p.Reason = cmp.Or(p.Reason, "refused by the operator")
		err = r.refuse(&fx, id, p)
	case p.Vote == Approve && p.Override:
		err = r.override(local, &fx, id)
	case p.Vote == Approve:
		err = r.approve(local, &fx, id, p)
	default:
		err = fmt.Errorf("%w: the answer must be approve or refuse", ErrInvalid)
	}
	return fx, err
}

// approve stores the operator's approval of one open request.
func (r *Reactor) approve(local module.Local, fx *module.Effects, id module.Hash, p AnswerParams) error {
	req := r.byID[id]
	if req != nil && r.operatorVerdict(req).Vote == Refuse {
		return fmt.Errorf("%w: %v", ErrAnswered, id)
	}
	if r.cfg.HasValidator {
		return ErrHasValidator
	}
	if req == nil {
		return errNotOpen
	}
	if r.freeze(local).isPaused {
		return ErrPaused
	}
	if req.review.plan == nil {
		return fmt.Errorf("%w: this member has not confirmed that it is valid", ErrInvalid)
	}
	if err := r.checkAllowed(req.review.plan); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}

	if packet := req.review.plan.packet; packet != nil {
		switch err := CheckCoins(packet.Tx(), p.Coins); {
		case errors.Is(err, errOtherCoins):
			// The proposer chose the inputs, so an error would let it crash a program that answers every request.
			p.Verdict = Verdict{Vote: Refuse, Reason: err.Error()}
			p.OnlyThis = true
			return r.refuse(fx, id, p)
		case err != nil:
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}

	r.answers.Put(fx, r.newAnswer(req, p))
	return nil
}

// approveOwn approves one of this member's requests if p asks for that (spec signer-21). It doesn't change anything if
// it fails. It must run before a new request is sent, because the other members might sign a payload that the operator
// has refused.
func (r *Reactor) approveOwn(local module.Local, fx *module.Effects, req *trackedRequest, p RequestParams) error {
	if !p.Approve {
		return nil
	}
	if refusal, isBlocked := r.answers.BlockOf(fx, req.subject()); isBlocked {
		return fmt.Errorf("%w: %v", ErrAnswered, refusal.Request)
	}
	if r.operatorVerdict(req).Vote == Refuse {
		return fmt.Errorf("%w: %v", ErrAnswered, req.ID)
	}
	if r.freeze(local).isPaused {
		return ErrPaused
	}
	if r.cfg.HasValidator {
		return nil // The validator is asked instead.
	}

	r.answers.Put(fx, r.newAnswer(req, AnswerParams{Verdict: Verdict{Vote: Approve}, Credential: p.Credential}))
	return nil
}

// refuse stores the operator's refusal of a request, which may have already ended.
func (r *Reactor) refuse(fx *module.Effects, id module.Hash, p AnswerParams) error {
	req, err := r.findAnswerable(fx, id)
	if err != nil {
		return err
	}

	// Store the request, so that the operator can see whether the other members signed it anyway (spec signer-10).
	if req.own != nil && req.own.isTransient {
		req.own.isTransient = false
		r.store.save(fx, req)
	}

	a := r.newAnswer(req, p)
	if p.OnlyThis {
		if req.review == nil || req.review.plan == nil {
			return errNotOpen
		}
		r.answers.Put(fx, a)
		req.review.voidApproval(fx)
		return nil
	}

	if !a.HasDigest() && (req.review == nil || !req.review.isDecided()) {
		// We haven't decoded the payload, so any approval with this key and reference could be for it. Revoke them all
		// now, because the proposer could end the request before we know the digest (spec signer-20).
		r.endApprovals(fx, func(s answers.Subject) bool { return s.Key == a.Key && s.Reference == a.Reference })
	}
	r.block(fx, a)
	return nil
}

// block stores a refusal, replacing all answers for its subject, and applies it to the open requests.
func (r *Reactor) block(fx *module.Effects, refusal answers.Answer) {
	r.answers.Block(fx, refusal)
	r.revoke(fx, func(a answers.Answer) bool { return a.Subject == refusal.Subject })
	for _, req := range r.open {
		if req.isEquivalent(refusal.Request, refusal.Subject) {
			req.applyBlock(fx, refusal)
		}
	}
}

// applyStoredBlock applies an earlier refusal to a request whose digest has just become known.
func (r *Reactor) applyStoredBlock(fx *module.Effects, req *trackedRequest) {
	if a, ok := r.answers.RefusalOf(fx, req.ID); ok && !a.HasDigest() {
		// The operator refused this request before it was decoded. Now we can block the equivalent requests too.
		r.block(fx, r.newAnswer(req, AnswerParams{Verdict: Verdict{Reason: a.Reason}, Credential: a.Credential}))
	} else if a, ok := r.answers.BlockOf(fx, req.subject()); ok {
		req.applyBlock(fx, a)
	}
}

func (req *trackedRequest) applyBlock(fx *module.Effects, refusal answers.Answer) {
	reason := refusal.Reason
	if req.ID != refusal.Request {
		reason = fmt.Sprintf("equivalent request %v was refused: %s", refusal.Request, reason)
	}
	req.review.voidApproval(fx)
	req.review.refusal = Verdict{Vote: Refuse, Cause: CauseOperator, Reason: reason}.printable()
}

// override lifts the operator's refusal of a request and any equivalent requests, which are then reviewed again.
func (r *Reactor) override(local module.Local, fx *module.Effects, id module.Hash) error {
	refused, err := r.findAnswerable(fx, id)
	if err != nil {
		return err
	}
	if r.freeze(local).isPaused {
		return ErrPaused
	}

	subject := refused.subject()
	for _, req := range r.open {
		if req.isEquivalent(id, subject) && r.operatorVerdict(req).Vote == Refuse {
			req.review.refusal = Verdict{}
			req.review.verdict = Verdict{}
			req.review.question = 0
		}
	}
	r.answers.Unblock(fx, id, subject)
	r.revoke(fx, func(a answers.Answer) bool { return a.Subject == subject && !a.IsApproval })
	return nil
}

// findAnswerable is like find, but it also handles requests whose digest is only known from an earlier answer,
// returning a request with no review. After a restart, it's up to the proposer when this member sees a request again,
// and the operator must be able to revoke an answer before then (spec signer-20).
func (r *Reactor) findAnswerable(fx *module.Effects, id module.Hash) (*trackedRequest, error) {
	req, err := r.find(id)
	hasDigest := req != nil && req.subject().HasDigest()
	if a, ok := r.answers.Get(id); ok && !hasDigest {
		return requestOf(a), nil
	}
	isUnknown := errors.Is(err, ErrUnknownRequest)
	if hasDigest || (err != nil && !isUnknown) {
		return req, err
	}

	// A resent request may not be decoded yet, and its block can only be found by its digest.
	if a, ok := r.answers.RefusalOf(fx, id); ok && (isUnknown || a.HasDigest()) {
		return requestOf(a), nil
	}
	if isUnknown {
		return nil, errNotOpen
	}
	return req, nil
}

func requestOf(a answers.Answer) *trackedRequest {
	request := Request{ID: a.Request, Proposer: a.Proposer, Key: a.Key, Reference: a.Reference, Deadline: a.Deadline}
	return &trackedRequest{Request: request, digest: a.Digest}
}

func (r *Reactor) newAnswer(req *trackedRequest, p AnswerParams) answers.Answer {
	return answers.Answer{
		Subject:     req.subject(),
		Request:     req.ID,
		Proposer:    req.Proposer,
		Deadline:    req.Deadline,
		IsApproval:  p.Vote == Approve,
		Reason:      p.Reason,
		Credential:  p.Credential,
		PauseSerial: r.cfg.pauseSerial(),
	}
}

func (req *trackedRequest) subject() answers.Subject {
	return answers.Subject{Key: req.Key, Reference: req.Reference, Digest: req.digest}
}

// isEquivalent reports whether req is the given request, or is known to have the same subject.
func (req *trackedRequest) isEquivalent(id module.Hash, s answers.Subject) bool {
	return req.ID == id || (s.HasDigest() && req.subject() == s)
}

// operatorVerdict returns the operator's verdict on a request, or the zero value.
func (r *Reactor) operatorVerdict(req *trackedRequest) Verdict {
	if req.review != nil && req.review.refusal.Vote != noVote {
		return req.review.refusal
	}

	a, ok := r.answers.Get(req.ID)
	switch {
	case ok && !a.IsApproval:
		return Verdict{Vote: Refuse, Cause: CauseOperator, Reason: a.Reason}
	case ok && r.isValidApproval(a):
		return Verdict{Vote: Approve, Cause: CauseOperator}
	}
	return Verdict{}
}

// isValidApproval reports whether a is an approval that still counts, meaning that the member hasn't paused since (spec
// signer-17) and doesn't have a validator.
func (r *Reactor) isValidApproval(a answers.Answer) bool {
	return a.IsApproval && a.PauseSerial == r.cfg.pauseSerial() && !r.cfg.HasValidator
}

// Approvals returns all approvals that still count (spec signer-20). The operator's come first, sorted by deadline,
// followed by one for each open request approved by the validator or a binding.
func (r *Reactor) Approvals() []answers.Answer {
	list := slices.DeleteFunc(r.answers.All(), func(a answers.Answer) bool { return !r.isValidApproval(a) })
	for _, req := range r.open {
		isApproved := req.review.verdict.Vote == Approve && r.pauseSerial == r.cfg.pauseSerial()
		if isApproved && r.operatorVerdict(req).Vote == noVote {
			list = append(list, r.newAnswer(req, AnswerParams{Verdict: req.review.verdict}))
		}
	}
	return list
}

// Refusals returns up to MaxPageSize of the operator's refusals that block equivalent requests, sorted by deadline.
func (r *Reactor) Refusals() ([]answers.Answer, error) {
	list, err := r.answers.Blocks(MaxPageSize)
	slices.SortFunc(list, func(a, b answers.Answer) int { return cmp.Compare(a.Deadline, b.Deadline) })
	return list, err
}

// revoke deletes the matching answers and voids the approvals that depended on them.
func (r *Reactor) revoke(fx *module.Effects, matches func(answers.Answer) bool) {
	for _, a := range r.answers.All() {
		if !matches(a) {
			continue
		}
		r.answers.Delete(fx, a.Request)
		if req := r.byID[a.Request]; req != nil && r.isValidApproval(a) {
			req.review.voidApproval(fx)
			req.review.question = 0 // so that NextQuestion returns the request again
		}
	}
}

// endApprovals revokes all approvals for the matching subjects, whether from the operator or the validator
// (spec signer-20).
func (r *Reactor) endApprovals(fx *module.Effects, matches func(answers.Subject) bool) {
	r.revoke(fx, func(a answers.Answer) bool { return a.IsApproval && matches(a.Subject) })
	for _, req := range r.open {
		if matches(req.subject()) {
			req.review.voidApproval(fx)
		}
	}
}

// Revoke revokes all approvals given with a credential (spec signer-18). If an approval has already led this member to
// vote for binding a reference to a payload, that vote can still count for as long as [Reactor.StaleVotes] lists it.
func (r *Reactor) Revoke(credential string) module.Effects {
	var fx module.Effects
	r.revoke(&fx, func(a answers.Answer) bool { return a.IsApproval && a.Credential == credential })
	return fx
}

// RevokeAll revokes all approvals. The driver calls it after a restore, because an old copy of the disk may contain
// approvals that have since been revoked (spec signer-18).
func (r *Reactor) RevokeAll() module.Effects {
	var fx module.Effects
	r.revoke(&fx, func(a answers.Answer) bool { return a.IsApproval })
	return fx
}

// pruneAnswers deletes expired answers and returns the time at which it should be called again.
func (r *Reactor) pruneAnswers(local module.Local, fx *module.Effects) protocols.Time {
	date := local.ConfirmedDate()
	if r.answers.FirstDeadline() <= date {
		r.revoke(fx, func(a answers.Answer) bool { return a.Deadline <= date })
	}
	if first := r.answers.FirstDeadline(); first != math.MaxInt64 && date != 0 {
		return clockAt(local, first)
	}
	return protocols.Never
}

// askOperator stands in for the validator on a valid request that the operator hasn't answered.
func (r *Reactor) askOperator(fx *module.Effects, req *trackedRequest) {
	if req.review.question == 0 {
		r.lastQuestion++
		req.review.question = r.lastQuestion
		request := Request{ID: req.ID, Proposer: req.Proposer, Key: req.Key, Deadline: req.Deadline}
		fx.Out = append(fx.Out, Asked{Status{Request: request, State: Open}})
	}

	setVerdict(fx, req, Verdict{Vote: RetryLater, Cause: CauseOperator, Reason: "waiting for the operator"})
}

// awaitsOperator reports whether the operator has been asked about a request and an answer is still needed.
func (r *Reactor) awaitsOperator(req *trackedRequest) bool {
	wasAsked := req.review != nil && req.review.question != 0
	if !wasAsked || req.review.isDecided() {
		return false
	}
	return r.operatorVerdict(req).Vote == noVote && r.bindingState(req) != lost
}

// NextQuestion returns the first request after the cursor that's still waiting for the operator, in the order they
// started waiting, along with the next cursor. Start with a cursor of 0. If there's no such request, next is 0. Cursors
// aren't valid across restarts. The only possible error is ErrHasValidator.
func (r *Reactor) NextQuestion(after uint64) (id module.Hash, next uint64, err error) {
	if r.cfg.HasValidator {
		return id, 0, ErrHasValidator
	}

	for _, req := range r.open {
		question := req.review.question
		isEarliest := question > after && (next == 0 || question < next)
		if isEarliest && r.awaitsOperator(req) {
			id, next = req.ID, question
		}
	}
	return id, next, nil
}

// Decoded is the data a member computes from a request's payload (spec signer-12). Apart from Key, the fields are the
// same as in [Validate].
type Decoded struct {
	Key        keys.Key // must not be modified
	SigningKey []byte
	Slots      []bitcoin.Slot
	Digest     module.Hash
}
