package signer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// ReasonOperator is the reason of the verdict Later while a member waits for its operator (G18).
const ReasonOperator = "waiting for the operator"

// answerPrefix and a request's ID form the key of the record of an answer.
const answerPrefix = "answer/"

// maxKeptRefusals bounds the refusals of ended requests, because a program may refuse all that a faulty member sends.
const maxKeptRefusals = 256

// Errors of [Reactor.Answer].
var (
	ErrHasValidator = errors.New("this member's validator decides about requests to sign")
	ErrAnswered     = errors.New("this member has refused the request, and that is final")
	ErrPaused       = errors.New("this member is paused, so it approves nothing")
)

var errNotOpen = fmt.Errorf("%w: it has ended, possibly signed, or has not reached this member", ErrUnknownRequest)

var waitForOperator = module.Wait{Reason: WaitOperator, Until: "this member's operator answers a request to sign"}

// An operatorAnswer is the operator's verdict on one request. It is kept on disk until the request ends, because a
// person should not be asked again after a restart.
type operatorAnswer struct {
	id       module.Hash
	deadline int64
	verdict  Verdict

	pauseSerial uint64 // Config.PauseSerial when the answer was given
}

func (a *operatorAnswer) form(c *codec.Codec) {
	c.Fixed(a.id[:])
	codec.Int(c, 8, &a.deadline)
	a.verdict.form(c)
	codec.Int(c, 8, &a.pauseSerial)
}

// answerTo returns the operator's answer to a request. It is zero if there is none, or if a pause has voided it (G17).
func (r *Reactor) answerTo(id module.Hash) Verdict {
	a := r.answers[id]
	if a.verdict.Vote == Approve && a.pauseSerial != r.cfg.pauseSerial() {
		return Verdict{}
	}
	return a.verdict
}

// Answer gives the operator's verdict, Approve or Refuse, on a request (G18). Repeating it changes nothing. An approval
// takes effect when a validator's would, and its brake is 0. A refusal replaces any approval, and is final.
//
// Errors are ErrInvalid and ErrUnknownRequest, and for an approval also ErrHasValidator, ErrAnswered and ErrPaused.
func (r *Reactor) Answer(local module.Local, id module.Hash, verdict Verdict) (b Brake, fx module.Effects, err error) {
	switch e := r.byID[id]; {
	case verdict.Vote == Refuse:
		b, err = r.refuse(local, &fx, id, cmp.Or(verdict.Reason, "the operator has refused"))
	case verdict.Vote != Approve:
		err = fmt.Errorf("%w: the answer must be to approve or to refuse", ErrInvalid)
	case r.cfg.HasValidator:
		err = ErrHasValidator
	case e == nil:
		err = errNotOpen
	case r.answerTo(id).Vote == Refuse || e.review.verdict.Vote == Refuse:
		err = ErrAnswered
	case r.isPaused(local):
		err = ErrPaused
	default:
		r.saveAnswer(&fx, id, e.Deadline, verdict)
	}
	return b, fx, err
}

func (r *Reactor) refuse(local module.Local, fx *module.Effects, id module.Hash, reason string) (Brake, error) {
	e, err := r.find(id)
	switch earlier, isAnswered := r.answers[id]; {
	case e == nil && isAnswered: // After a restart, the proposer chooses when this member sees the request again.
		r.saveAnswer(fx, id, earlier.deadline, Verdict{Refuse, reason})
		return Pending, nil
	case errors.Is(err, ErrUnknownRequest):
		return 0, errNotOpen
	case err != nil:
		return 0, err
	case e.review != nil:
		e.review.voidApproval(fx)
		r.saveAnswer(fx, id, e.Deadline, Verdict{Refuse, reason})
	}
	return r.brake(local, e), nil
}

func (r *Reactor) saveAnswer(fx *module.Effects, id module.Hash, deadline int64, verdict Verdict) {
	if r.answerTo(id).Vote != verdict.Vote {
		a := operatorAnswer{id, deadline, verdict.printable(), r.cfg.pauseSerial()}
		r.answers[id] = a
		write(fx, answerPrefix+id.String(), codec.Write(a.form))
	}
}

// askOperator takes the place of the validator for a valid request that the operator has not answered.
func (r *Reactor) askOperator(fx *module.Effects, e *entry) {
	if e.review.question == 0 {
		r.lastQuestion++
		e.review.question = r.lastQuestion
	}
	answer(fx, e, Verdict{Later, ReasonOperator})
}

func (r *Reactor) awaitsOperator(e *entry) bool {
	isAnswered := r.answerTo(e.ID).Vote != 0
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

// loadAnswer reads the record of an answer.
func (r *Reactor) loadAnswer(record protocols.Record) error {
	var a operatorAnswer
	if err := codec.Parse(record.Value, a.form); err != nil {
		return fmt.Errorf("signer: record %q: %w", record.Key, err)
	}
	r.answers[a.id], r.absent = a, append(r.absent, a.id)
	return nil
}

// releaseAnswer deletes the answer to a request that has ended. A refusal stays until the deadline, because a faulty
// proposer can send the request again (G18).
func (r *Reactor) releaseAnswer(fx *module.Effects, e *entry) {
	switch isRefused := e.own == nil && r.answerTo(e.ID).Vote == Refuse; {
	case isRefused && slices.Contains(r.absent, e.ID):
	case isRefused && len(r.absent) < maxKeptRefusals:
		r.absent = append(r.absent, e.ID)
	default:
		r.forgetAnswer(fx, e.ID)
	}
}

// forgetAnswer deletes the answer to a request, if there is one.
func (r *Reactor) forgetAnswer(fx *module.Effects, id module.Hash) {
	if _, ok := r.answers[id]; ok {
		delete(r.answers, id)
		fx.Persist = append(fx.Persist, protocols.Record{Key: answerPrefix + id.String(), Deferred: true})
	}
}

// pruneAnswers deletes the answers in absent whose deadlines have passed.
func (r *Reactor) pruneAnswers(local module.Local, fx *module.Effects) {
	kept := r.absent[:0]
	for _, id := range r.absent {
		if r.answers[id].deadline > local.ConfirmedDate() {
			kept = append(kept, id)
		} else {
			r.forgetAnswer(fx, id)
		}
	}
	r.absent = kept
}
