package signer

import (
	"fmt"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// The operator's refusals are shelved, so they need neither a deadline nor a limit that a proposer could exhaust (G18).
// Each value is an Answer.
const (
	// shelfRefusal and the hash of a subject form the key of the refusal that is in force.
	shelfRefusal = shelf + "n/"

	// shelfRefusedID and an ID lead to the subject of a refused request, which may have ended. While the subject is not
	// known, that record is itself the refusal.
	shelfRefusedID = shelf + "o/"
)

func (s Subject) refusalKey() string {
	return fmt.Sprintf("%s%x", shelfRefusal, sum(codec.Write(s.layout)))
}

// readRefusal returns a shelved refusal as it is after fx. A record that cannot be read counts as a refusal.
func (r *Reactor) readRefusal(fx *module.Effects, key string) (a Answer, ok bool) {
	record, err := r.store.shelf.First(key, "")
	for _, written := range fx.Persist {
		if written.Key == key {
			record = written
		}
	}
	if err == nil && record.Value == nil {
		return a, false
	}
	if err != nil || codec.Parse(record.Value, a.layout) != nil {
		a = Answer{verdict: Verdict{Refuse, "this member cannot read its operator's refusals"}}
	}
	return a, true
}

// checkRefusal returns an error that wraps ErrAnswered if the operator has refused a subject.
func (r *Reactor) checkRefusal(fx *module.Effects, s Subject) error {
	if a, isRefused := r.readRefusal(fx, s.refusalKey()); isRefused {
		return fmt.Errorf("%w: %v", ErrAnswered, a.Request)
	}
	return nil
}

// covers reports whether a refusal is for a request.
func (a *Answer) covers(e *entry) bool {
	return e.ID == a.Request || (a.isKnown() && e.subject() == a.Subject)
}

// impose applies a refusal to an open request that it covers.
func (a *Answer) impose(fx *module.Effects, e *entry) {
	e.review.voidApproval(fx)
	e.review.refusal = a.verdict
	if e.ID != a.Request {
		reason := fmt.Sprintf("as for the equal request %v: %s", a.Request, a.verdict.Reason)
		e.review.refusal = Verdict{Refuse, reason}.printable()
	}
}

func (r *Reactor) saveRefusal(fx *module.Effects, a Answer) {
	write(fx, shelfRefusedID+a.Request.String(), codec.Write(a.layout))
	if a.isKnown() {
		write(fx, a.refusalKey(), codec.Write(a.layout))
	}
	r.deleteAnswers(fx, a.Subject, func(Answer) bool { return true })
	for _, e := range r.open {
		if a.covers(e) {
			a.impose(fx, e)
		}
	}
}

// recallRefusal applies an earlier refusal to a request whose digest has just become known.
func (r *Reactor) recallRefusal(fx *module.Effects, e *entry) {
	if a, ok := r.readRefusal(fx, shelfRefusedID+e.ID.String()); ok && !a.isKnown() {
		r.saveRefusal(fx, r.newAnswer(e, a.verdict, a.Credential))
	} else if a, ok := r.readRefusal(fx, e.subject().refusalKey()); ok {
		a.impose(fx, e)
	}
}

// liftRefusal deletes the refusals of a request and its equals, which are then judged anew.
func (r *Reactor) liftRefusal(fx *module.Effects, a Answer) {
	write(fx, a.refusalKey(), nil)
	if !a.isKnown() {
		write(fx, shelfRefusedID+a.Request.String(), nil)
	}
	for _, e := range r.open {
		if v := e.review; a.covers(e) && r.operatorVote(e) == Refuse {
			v.refusal = Verdict{}
			v.verdict = Verdict{}
			v.question = 0
		}
	}
	r.deleteAnswers(fx, a.Subject, func(a Answer) bool { return a.verdict.Vote == Refuse })
}
