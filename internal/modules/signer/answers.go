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

// This file stores the operator's answers to requests. An ordinary approval covers a single request and ends along with
// it. When the operator opens and approves a request in the same API call, that's a standing approval (spec G21), which
// covers all equivalent requests from any proposer until its deadline. Refusals that cover all equivalent requests are
// handled in refusals.go.

// answerPrefix is the key prefix for the records that back Reactor.answers.
const answerPrefix = "answer/"

// A Subject identifies what a request would sign. Two requests are equivalent if they have the same subject, even if
// their proposers, contexts or deadlines differ (spec G18).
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

// label hashes a request's key, reference and context. Together, these say what the request claims to be for, such as a
// file name. The proposer is warned if the operator has approved a different payload with the same label (spec G21).
func (e *entry) label() module.Hash {
	claim := Subject{Key: e.Key, Reference: e.Reference, Digest: module.Hash(sha256Sum(e.Context))}
	return module.Hash(sha256Sum(codec.Write(claim.layout)))
}

// A labelUse groups answers by label. It includes the pause serial so that approvals from before a pause, which no
// longer count, don't trigger a warning.
type labelUse struct {
	label       module.Hash
	pauseSerial uint64
}

// An Answer is a verdict from the operator. It's persisted so that they aren't asked again after a restart.
type Answer struct {
	Subject
	Request    module.Hash
	Proposer   module.MemberID
	Deadline   int64 // Unix milliseconds; the request's deadline, or possibly earlier for a standing approval
	Credential string

	verdict     Verdict
	isStanding  bool        // whether it outlives its request and applies to all equivalent requests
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

// answerTo returns the operator's verdict on a request, or the zero value. deadline is only set for an approval.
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

// isValidApproval reports whether a is an approval that still counts, meaning that the member hasn't paused since (spec
// G17) and doesn't have a validator.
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

// loadAnswer loads an answer from its record.
func (r *Reactor) loadAnswer(record protocols.Record) error {
	var a Answer
	if err := codec.Parse(record.Value, a.layout); err != nil {
		return fmt.Errorf("signer: parse record %q: %w", record.Key, err)
	}
	r.addAnswer(a)
	return nil
}

// findAnswers returns the matching answers, sorted by deadline.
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

// Approvals returns all approvals that still count (spec G20). The operator's come first, sorted by deadline, followed
// by one for each open request approved by the validator or a binding.
func (r *Reactor) Approvals() []Answer {
	list := r.findAnswers(r.isValidApproval)
	for _, e := range r.open {
		if e.review.verdict.Vote == Approve && r.operatorVote(e) == noVote && r.pauseSerial == r.cfg.pauseSerial() {
			list = append(list, r.newAnswer(e, e.review.verdict, ""))
		}
	}
	return list
}

// deleteAnswers deletes a subject's matching answers and reports whether there were any.
func (r *Reactor) deleteAnswers(fx *module.Effects, s Subject, matches func(Answer) bool) (hasDeleted bool) {
	var kept []Answer
	for _, a := range r.answers[s] {
		if !matches(a) {
			kept = append(kept, a)
			continue
		}

		// Delete the record immediately. If the deletion were deferred, the approval would be gone from memory but
		// still on disk. Revoking its credential wouldn't find it, and a crash would then bring it back even though the
		// credential had been revoked.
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

// revokeAnswers deletes a subject's matching answers and voids any approvals that depended solely on them.
func (r *Reactor) revokeAnswers(fx *module.Effects, s Subject, matches func(Answer) bool) {
	if !r.deleteAnswers(fx, s, matches) {
		return
	}

	for _, e := range r.open {
		if e.subject() != s || e.review.approvedUntil == 0 {
			continue
		}
		if verdict, deadline := r.answerTo(e); verdict.Vote == Approve {
			e.review.approvedUntil = deadline // The remaining approvals may expire sooner.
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

// endApprovals revokes all approvals for the matching subjects, whether from the operator or the validator (spec G20).
func (r *Reactor) endApprovals(fx *module.Effects, matches func(Subject) bool) {
	r.revokeAllAnswers(fx, func(a Answer) bool { return a.verdict.Vote == Approve && matches(a.Subject) })
	for _, e := range r.open {
		if matches(e.subject()) {
			e.review.voidApproval(fx)
		}
	}
}

// Revoke revokes all approvals given with a credential (spec G18). If an approval has already led this member to vote
// for binding a reference to a payload, that vote can still count for as long as [Reactor.StaleVotes] lists it.
func (r *Reactor) Revoke(credential string) module.Effects {
	var fx module.Effects
	r.revokeAllAnswers(&fx, func(a Answer) bool { return a.Credential == credential && a.verdict.Vote == Approve })
	return fx
}

// RevokeAll revokes all approvals. The driver calls it after a restore, because an old copy of the disk may contain
// approvals that have since been revoked (spec G18).
func (r *Reactor) RevokeAll() module.Effects {
	var fx module.Effects
	r.revokeAllAnswers(&fx, func(a Answer) bool { return a.verdict.Vote == Approve })
	return fx
}

// pruneAnswers deletes expired answers and returns the time at which it should be called again.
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
