package signer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// The reasons of the verdict Later while a member waits for its operator (G18, G21). Digests can follow ReasonRival;
// see [NamesRival].
const (
	ReasonOperator = "waiting for the operator"
	ReasonRival    = ReasonOperator + ", who has approved another payload with this context"
)

// Errors of [Reactor.Answer].
var (
	ErrHasValidator = errors.New("this member's validator decides about requests to sign")
	ErrAnswered     = errors.New("this member has refused the request, or an equal one")
	ErrPaused       = errors.New("this member is paused, so it approves nothing")
)

var errNotOpen = fmt.Errorf("%w: it has ended, possibly signed, or has not reached this member", ErrUnknownRequest)

var waitForOperator = module.Wait{Reason: WaitOperator, Until: "this member's operator answers a request to sign"}

// Asked reports that a request has begun to await the operator. The status has no payload and no context.
type Asked struct{ Status Status }

// AnswerParams is what the operator gives to [Reactor.Answer].
type AnswerParams struct {
	Verdict // Approve or Refuse

	// Credential names the caller for [Reactor.Revoke], in at most 255 bytes.
	Credential string

	// Override makes an approval lift the operator's refusal instead. It approves nothing, because a proposer can
	// withhold the request while the operator looks for it.
	Override bool

	// OnlyThis limits the refusal of an open request to that request, like a validator's.
	OnlyThis bool
}

// Answer gives the operator's verdict on a request (G18). Repeating it changes nothing. An approval takes effect when a
// validator's would, and its brake is 0. A refusal replaces any approval, and holds for all equal requests.
//
// Errors are ErrInvalid and ErrUnknownRequest, and for an approval also ErrHasValidator, ErrAnswered and ErrPaused.
func (r *Reactor) Answer(local module.Local, id module.Hash, p AnswerParams) (b StopOutcome, fx module.Effects, err error) {
	switch e := r.byID[id]; {
	case p.Vote == Refuse:
		p.Reason = cmp.Or(p.Reason, "the operator has refused")
		b, err = r.refuse(local, &fx, id, p)
	case p.Vote != Approve:
		err = fmt.Errorf("%w: the answer must be to approve or to refuse", ErrInvalid)
	case p.Override:
		err = r.override(local, &fx, id)
	case e != nil && r.operatorVote(e) == Refuse:
		err = fmt.Errorf("%w: %v", ErrAnswered, id)
	case r.cfg.HasValidator:
		err = ErrHasValidator
	case e == nil:
		err = errNotOpen
	case r.isPaused(local):
		err = ErrPaused
	case e.review.plan == nil:
		err = fmt.Errorf("%w: this member has not found it valid so far", ErrInvalid)
	default:
		r.saveAnswer(&fx, r.newAnswer(e, Verdict{Vote: Approve}, p.Credential))
	}
	return b, fx, err
}

func (r *Reactor) refuse(local module.Local, fx *module.Effects, id module.Hash, p AnswerParams) (StopOutcome, error) {
	e, err := r.findAnswerable(fx, id)
	if err != nil {
		return 0, err
	}
	switch a := r.newAnswer(e, p.Verdict, p.Credential); {
	case !p.OnlyThis:
		if !a.isKnown() && (e.review == nil || !e.review.decided()) {
			// Any approval could be for this payload, and the proposer can end the request before it is decoded.
			r.endConsent(fx, func(s Subject) bool { return s.Key == a.Key && s.Reference == a.Reference })
		}
		r.saveRefusal(fx, a)
	case e.review == nil || e.review.plan == nil:
		return 0, errNotOpen
	default:
		r.takeBack(fx, a.Subject, func(earlier Answer) bool { return earlier.isStanding || earlier.Request == id })
		r.saveAnswer(fx, a)
		e.review.voidApproval(fx)
	}
	if e.review == nil && e.own == nil {
		return Pending, nil
	}
	return r.stopOutcome(local, e), nil
}

func (r *Reactor) override(local module.Local, fx *module.Effects, id module.Hash) error {
	e, err := r.findAnswerable(fx, id)
	if err != nil {
		return err
	} else if r.isPaused(local) {
		return ErrPaused
	}
	r.liftRefusal(fx, Answer{Subject: e.subject(), Request: e.ID})
	return nil
}

// findAnswerable is like find, but also returns an entry without review for a request whose digest is known only from
// an earlier answer. After a restart, the proposer chooses when this member sees a request again.
func (r *Reactor) findAnswerable(fx *module.Effects, id module.Hash) (*entry, error) {
	e, err := r.find(id)
	if answered := r.withheld(id); answered != nil && (e == nil || !e.subject().isKnown()) {
		return answered, nil
	} else if !errors.Is(err, ErrUnknownRequest) {
		return e, err
	} else if a, ok := r.readRefusal(fx, shelfRefusedID+id.String()); ok {
		return a.entry(), nil
	}
	return nil, errNotOpen
}

// withheld returns what an answer tells about a request that has not come again since the start, or nil.
func (r *Reactor) withheld(id module.Hash) *entry {
	if found := r.findAnswers(func(a Answer) bool { return a.Request == id }); found != nil {
		return found[0].entry()
	}
	return nil
}

func (a *Answer) entry() *entry {
	request := Request{ID: a.Request, Proposer: a.Proposer, Key: a.Key, Reference: a.Reference, Deadline: a.Deadline}
	return &entry{Request: request, digest: a.Digest}
}

// approveOwn gives the standing approval that p asks for, if any (G21). After an error nothing has changed.
func (r *Reactor) approveOwn(local module.Local, fx *module.Effects, e *entry, p RequestParams) error {
	if !p.Approve {
		return nil
	}
	switch err := r.checkRefusal(fx, e.subject()); {
	case err != nil || r.cfg.HasValidator:
		return err
	case r.isPaused(local):
		return ErrPaused
	}
	a := r.newAnswer(e, Verdict{Vote: Approve}, p.Credential)
	a.isStanding, a.label = true, e.label()
	// Another caller may have opened the request, and must not choose how long the operator's approval lasts.
	a.Deadline = min(a.Deadline, r.askedDeadline(local, p))
	standing := r.findAnswers(func(a Answer) bool { return a.isStanding && r.isLive(a) })
	if slices.ContainsFunc(standing, func(b Answer) bool { return b.Request == e.ID && b.Credential == p.Credential }) {
		return nil
	} else if len(standing) >= MaxStanding {
		return fmt.Errorf("%w: a member may have %d standing approvals", ErrLimit, MaxStanding)
	}
	r.saveAnswer(fx, a)
	return nil
}

// askOperator takes the place of the validator for a valid request that the operator has not answered.
func (r *Reactor) askOperator(fx *module.Effects, e *entry) {
	if e.review.question == 0 {
		r.lastQuestion++
		e.review.question, e.review.label = r.lastQuestion, e.label()
		request := Request{ID: e.ID, Proposer: e.Proposer, Key: e.Key, Deadline: e.Deadline}
		fx.Out = append(fx.Out, Asked{Status{Request: request, State: Open}})
	}
	reason := ReasonOperator
	approved := r.labels[labelUse{e.review.label, r.cfg.pauseSerial()}]
	if len(e.Context) > 0 && len(approved) > 0 {
		reason = rivalReason(approved) // a standing approval of the same payload would have answered the request
	}
	answer(fx, e, Verdict{Later, reason})
}

func (r *Reactor) awaitsOperator(e *entry) bool {
	isAnswered := r.operatorVote(e) != 0
	return e.review != nil && e.review.question != 0 && !e.review.decided() && !isAnswered && r.standing(e) != lost
}

// NextQuestion returns the first request that has begun to await the operator after a cursor and still does, with the
// cursor that follows it. The first cursor is 0, and so is next if there is no such request. Cursors are valid only
// within one process. The error is ErrHasValidator.
func (r *Reactor) NextQuestion(after uint64) (id module.Hash, next uint64, err error) {
	if r.cfg.HasValidator {
		return id, 0, ErrHasValidator
	}
	for _, e := range r.open {
		if q := e.review.question; q > after && (next == 0 || q < next) && r.awaitsOperator(e) {
			id, next = e.ID, q
		}
	}
	return id, next, nil
}

// Decoded is what a member has computed from a request's payload (G12). All fields but Key are as in [Validate].
type Decoded struct {
	Key        keys.Key // must not be modified
	SigningKey []byte
	Slots      []bitcoin.Slot
	Digest     module.Hash
}
