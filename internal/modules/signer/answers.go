package signer

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file keeps the operator's answers to requests. An ordinary approval covers one request, and ends with it. A
// standing approval is given when the operator opens and approves a request in one API call (G21). It covers all equal
// requests until its deadline, whoever proposes them. Refusals that cover all equal requests are in refusals.go.

// answerPrefix begins the key of the record of an element of Reactor.answers.
const answerPrefix = "answer/"

// A Subject identifies what a request would sign. Two requests are called equal if they have the same subject, even if
// their proposers, contexts or deadlines differ (G18).
type Subject struct {
	Key, Reference string
	Digest         module.Hash
}

func (e *entry) subject() Subject {
	return Subject{Key: e.Key, Reference: e.Reference, Digest: e.digest}
}

// hasDigest is false until the payload has been decoded.
func (s Subject) hasDigest() bool { return s.Digest != module.Hash{} }

func (s *Subject) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &s.Key)
	codec.Bytes(c, 1, &s.Reference)
	c.Fixed(s.Digest[:])
}

// label hashes a request's key, reference and context, which say what it claims to be for, such as a file's name. If
// the operator has approved another payload with the same label, the proposer is warned (G21).
func (e *entry) label() module.Hash {
	claim := Subject{Key: e.Key, Reference: e.Reference, Digest: module.Hash(sha256Sum(e.Context))}
	return module.Hash(sha256Sum(codec.Write(claim.layout)))
}

// A labelUse groups answers by label. It includes the pause serial, so that approvals from before a pause, which no
// longer count, cause no warning.
type labelUse struct {
	label       module.Hash
	pauseSerial uint64
}

// An Answer is a verdict of the operator. It is kept on disk, because a person should not be asked again after a
// restart.
type Answer struct {
	Subject
	Request    module.Hash
	Proposer   module.MemberID
	Deadline   int64 // in Unix milliseconds; that of the request, or earlier for a standing approval
	Credential string

	verdict     Verdict
	isStanding  bool        // whether it outlasts its request, and answers all equal requests
	pauseSerial uint64      // Config.PauseSerial when the answer was given
	label       module.Hash // zero unless the answer is standing
}

func (r *Reactor) newAnswer(e *entry, verdict Verdict, credential string) Answer {
	return Answer{
		Subject:     e.subject(),
		Request:     e.ID,
		Proposer:    e.Proposer,
		Deadline:    e.Deadline,
		Credential:  credential,
		verdict:     verdict.printable(),
		pauseSerial: r.cfg.pauseSerial(),
	}
}

func (a *Answer) layout(c *codec.Codec) {
	a.Subject.layout(c)
	c.Fixed(a.Request[:])
	codec.Bytes(c, 1, &a.Proposer)
	codec.Int(c, 8, &a.Deadline)
	codec.Bytes(c, 1, &a.Credential)
	a.verdict.layout(c)
	c.Bool(&a.isStanding)
	codec.Int(c, 8, &a.pauseSerial)
	c.Fixed(a.label[:])
}

func (a *Answer) recordKey() string {
	return fmt.Sprintf("%s%x", answerPrefix, sha256Sum(codec.Write(a.layout)))
}

// answerTo returns the operator's verdict on a request, or the zero value. An approval comes with its deadline.
func (r *Reactor) answerTo(e *entry) (verdict Verdict, deadline int64) {
	if e.review != nil && e.review.refusal.Vote != noVote {
		return e.review.refusal, 0
	}

	for _, a := range r.answers[e.subject()] {
		if a.Request != e.ID && !a.isStanding {
			continue
		}
		if a.verdict.Vote == Refuse {
			return a.verdict, 0
		}
		if r.isValidApproval(a) {
			verdict = a.verdict
			deadline = max(deadline, a.Deadline)
		}
	}
	return verdict, deadline
}

func (r *Reactor) operatorVote(e *entry) Vote {
	verdict, _ := r.answerTo(e)
	return verdict.Vote
}

// isValidApproval reports whether an answer is an approval that counts: no pause has followed it (G17), and the member
// has got no validator.
func (r *Reactor) isValidApproval(a Answer) bool {
	return a.verdict.Vote == Approve && a.pauseSerial == r.cfg.pauseSerial() && !r.cfg.HasValidator
}

func (r *Reactor) saveAnswer(fx *module.Effects, a Answer) {
	if !slices.Contains(r.answers[a.Subject], a) {
		r.addAnswer(a)
		write(fx, a.recordKey(), codec.Write(a.layout))
	}
}

func (r *Reactor) addAnswer(a Answer) {
	use := labelUse{a.label, a.pauseSerial}
	if r.labels[use] == nil {
		r.labels[use] = make(map[module.Hash]int)
	}
	r.labels[use][a.Digest]++

	r.answers[a.Subject] = append(r.answers[a.Subject], a)
	r.nextAnswerExpiry = min(r.nextAnswerExpiry, a.Deadline)
}

// loadAnswer reads the record of an answer.
func (r *Reactor) loadAnswer(record protocols.Record) error {
	var a Answer
	if err := codec.Parse(record.Value, a.layout); err != nil {
		return fmt.Errorf("signer: record %q: %w", record.Key, err)
	}
	r.addAnswer(a)
	return nil
}

// findAnswers returns the answers that match, ordered by deadline.
func (r *Reactor) findAnswers(matches func(Answer) bool) []Answer {
	var found []Answer
	for _, answers := range r.answers {
		for _, a := range answers {
			if matches(a) {
				found = append(found, a)
			}
		}
	}

	slices.SortFunc(found, func(a, b Answer) int {
		if a.Deadline != b.Deadline {
			return cmp.Compare(a.Deadline, b.Deadline)
		}
		return cmp.Compare(a.recordKey(), b.recordKey())
	})
	return found
}

// Approvals returns all approvals that still count (G20): first the operator's, ordered by deadline, and then one for
// each open request that the validator or a binding has approved.
func (r *Reactor) Approvals() []Answer {
	list := r.findAnswers(r.isValidApproval)
	for _, e := range r.open {
		if e.review.verdict.Vote == Approve && r.operatorVote(e) == noVote && r.pauseSerial == r.cfg.pauseSerial() {
			list = append(list, r.newAnswer(e, e.review.verdict, ""))
		}
	}
	return list
}

// deleteAnswers deletes the answers about a subject that match, and reports whether there were any.
func (r *Reactor) deleteAnswers(fx *module.Effects, s Subject, matches func(Answer) bool) (hasDeleted bool) {
	var kept []Answer
	for _, a := range r.answers[s] {
		if !matches(a) {
			kept = append(kept, a)
			continue
		}

		// The deletion is not deferred. Otherwise a crash could bring back an approval whose credential was revoked
		// in the meantime, when Revoke could no longer find it.
		erase(fx, a.recordKey())
		hasDeleted = true

		use := labelUse{a.label, a.pauseSerial}
		r.labels[use][a.Digest]--
		if r.labels[use][a.Digest] == 0 {
			delete(r.labels[use], a.Digest)
		}
		if len(r.labels[use]) == 0 {
			delete(r.labels, use)
		}
	}

	r.answers[s] = kept
	if kept == nil {
		delete(r.answers, s)
	}
	return hasDeleted
}

// revokeAnswers deletes the answers about a subject that match, and voids the approvals that rested on them alone.
func (r *Reactor) revokeAnswers(fx *module.Effects, s Subject, matches func(Answer) bool) {
	hasDeleted := r.deleteAnswers(fx, s, matches)
	if !hasDeleted {
		return
	}

	for _, e := range r.open {
		if e.subject() != s || e.review.approvedUntil == 0 {
			continue
		}
		if verdict, deadline := r.answerTo(e); verdict.Vote == Approve {
			e.review.approvedUntil = deadline // The remaining approvals may end sooner.
		} else {
			e.review.voidApproval(fx)
			e.review.question = 0 // so that NextQuestion returns the request again
		}
	}
}

func (r *Reactor) revokeAllAnswers(fx *module.Effects, matches func(Answer) bool) {
	for _, a := range r.findAnswers(matches) {
		r.revokeAnswers(fx, a.Subject, matches)
	}
}

// endApprovals ends all approvals of the subjects that match, whether the operator or the validator gave them (G20).
func (r *Reactor) endApprovals(fx *module.Effects, matches func(Subject) bool) {
	r.revokeAllAnswers(fx, func(a Answer) bool { return a.verdict.Vote == Approve && matches(a.Subject) })
	for _, e := range r.open {
		if matches(e.subject()) {
			e.review.voidApproval(fx)
		}
	}
}

// Revoke takes back all approvals that were given with a credential (G18). Votes for bindings that were based on them
// can still count while [Reactor.StaleVotes] lists them.
func (r *Reactor) Revoke(credential string) module.Effects {
	var fx module.Effects
	r.revokeAllAnswers(&fx, func(a Answer) bool { return a.Credential == credential && a.verdict.Vote == Approve })
	return fx
}

// RevokeAll takes back all approvals. A driver calls it after a restore, because an old copy of the disk may hold some
// that were taken back since (G18).
func (r *Reactor) RevokeAll() module.Effects {
	var fx module.Effects
	r.revokeAllAnswers(&fx, func(a Answer) bool { return a.verdict.Vote == Approve })
	return fx
}

// pruneAnswers deletes the answers whose deadlines have passed, and returns when it must be called again.
func (r *Reactor) pruneAnswers(local module.Local, fx *module.Effects) protocols.Time {
	if date := local.ConfirmedDate(); date >= r.nextAnswerExpiry {
		r.revokeAllAnswers(fx, func(a Answer) bool { return a.Deadline <= date })

		r.nextAnswerExpiry = math.MaxInt64
		for _, answers := range r.answers {
			for _, a := range answers {
				r.nextAnswerExpiry = min(r.nextAnswerExpiry, a.Deadline)
			}
		}
	}

	if len(r.answers) == 0 || local.ConfirmedDate() == 0 {
		return protocols.Never
	}
	return clockAt(local, r.nextAnswerExpiry)
}
