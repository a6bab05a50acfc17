package signer

import (
	"errors"
	"fmt"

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

// Errors of [Reactor.Answer].
var (
	ErrHasValidator = errors.New("this member's validator decides about requests to sign")
	ErrAnswered     = errors.New("this member has given its final verdict")
)

var waitForOperator = module.Wait{Reason: WaitOperator, Until: "this member's operator answers a request to sign"}

// An operatorAnswer is the operator's verdict on one request. It is kept on disk until the request ends, because a
// person should not be asked again after a restart.
type operatorAnswer struct {
	id       module.Hash
	deadline int64
	verdict  Verdict
}

func (a *operatorAnswer) form(c *codec.Codec) {
	c.Fixed(a.id[:])
	codec.Int(c, 8, &a.deadline)
	a.verdict.form(c)
}

// Answer gives the operator's verdict, Approve or Refuse, on an open request (G18). The verdict is final, and repeating
// it changes nothing. An approval takes effect when a validator's would.
//
// Errors are ErrHasValidator, ErrInvalid, ErrUnknownRequest and ErrAnswered.
func (r *Reactor) Answer(id module.Hash, verdict Verdict) (fx module.Effects, err error) {
	e := r.byID[id]
	switch {
	case r.cfg.HasValidator:
		return fx, ErrHasValidator
	case verdict.Vote != Approve && verdict.Vote != Refuse:
		return fx, fmt.Errorf("%w: the answer must be to approve or to refuse", ErrInvalid)
	case e == nil:
		return fx, fmt.Errorf("%w: it has ended, or has not reached this member", ErrUnknownRequest)
	}
	given := r.answers[id].verdict.Vote
	if e.review.decided() {
		given = e.review.verdict.Vote
	}
	if given == 0 {
		if verdict == (Verdict{Vote: Refuse}) {
			verdict.Reason = "the operator has refused"
		}
		a := operatorAnswer{id, e.Deadline, verdict.printable()}
		r.answers[id] = a
		write(&fx, answerPrefix+id.String(), codec.Write(a.form))
	} else if given != verdict.Vote {
		err = fmt.Errorf("%w: %v", ErrAnswered, given)
	}
	return fx, err
}

// askOperator takes the place of the validator for a valid request that the operator has not approved.
func (r *Reactor) askOperator(fx *module.Effects, e *entry) {
	if refusal, ok := r.answers[e.ID]; ok {
		answer(fx, e, refusal.verdict)
		return
	}
	if e.review.question == 0 {
		r.lastQuestion++
		e.review.question = r.lastQuestion
	}
	answer(fx, e, Verdict{Later, ReasonOperator})
}

func (r *Reactor) awaitsOperator(e *entry) bool {
	_, isAnswered := r.answers[e.ID]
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

// Decoded is what a member has computed from a request's payload (G12). SigningKey and Slots are as in [Validate].
type Decoded struct {
	Key        keys.Key // must not be modified
	SigningKey []byte
	Slots      []bitcoin.Slot
}

// loadAnswer reads the record of an answer.
func (r *Reactor) loadAnswer(record protocols.Record) error {
	var a operatorAnswer
	if err := codec.Parse(record.Value, a.form); err != nil {
		return fmt.Errorf("signer: record %q: %w", record.Key, err)
	}
	r.answers[a.id], r.loadedAnswers = a, append(r.loadedAnswers, a.id)
	return nil
}

// forgetAnswer deletes the answer to a request, if there is one.
func (r *Reactor) forgetAnswer(fx *module.Effects, id module.Hash) {
	if _, ok := r.answers[id]; ok {
		delete(r.answers, id)
		fx.Persist = append(fx.Persist, protocols.Record{Key: answerPrefix + id.String(), Deferred: true})
	}
}

// pruneAnswers deletes the loaded answers whose deadlines have passed. Their requests may have ended while this member
// was down.
func (r *Reactor) pruneAnswers(local module.Local, fx *module.Effects) {
	kept := r.loadedAnswers[:0]
	for _, id := range r.loadedAnswers {
		if r.answers[id].deadline > local.ConfirmedDate() {
			kept = append(kept, id)
		} else {
			r.forgetAnswer(fx, id)
		}
	}
	r.loadedAnswers = kept
}
