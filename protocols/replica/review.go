package replica

import (
	"errors"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	// maxReviews is the largest number of automatic votes in one command. Together they cost less than the minimum
	// charge for a command, so other members' requests cannot use up this member's rate limit (R8).
	maxReviews = 256

	// reviewsSize is the room in bytes that each command reserves for them.
	reviewsSize = maxReviews * (opOverhead + 8)
)

// A reviewer casts this member's votes on the requests on which its operator has not voted (R4).
type reviewer struct {
	reactors *reactorSet
	lifetime protocols.Time

	// seen holds the first confirmed date at which this member saw each open request. It is persisted, or a member that
	// restarts every few days would never let a request expire.
	seen map[module.RequestID]int64

	// objected holds the open requests for which this process has emitted Objected.
	objected map[module.RequestID]bool
}

// load takes the record of a request and reports whether it is well formed.
func (rv *reviewer) load(id uint64, value []byte) bool {
	var date int64
	ok := codec.Read(value, func(c *codec.Codec) { codec.Int(c, 8, &date) })
	rv.seen[module.RequestID(id)] = date
	return ok
}

// timeLeft returns how long it is from a date until a request expires: 0 if it has, and protocols.Never if it does not.
func (rv *reviewer) timeLeft(req *request, date int64) protocols.Time {
	left := rv.lifetime
	if seen, ok := rv.seen[req.id]; ok && left != protocols.Never {
		left -= protocols.Time(max(0, date-seen))
	}
	if req.deadline > 0 {
		left = min(left, protocols.Time(req.deadline-date))
	}
	return max(0, left)
}

// isLate reports whether a request has expired by the wall clock or by the confirmed date. Either is enough to withhold
// a yes vote, because that vote can still be cast if the clock was wrong.
func (rv *reviewer) isLate(req *request) bool {
	return rv.timeLeft(req, max(rv.reactors.date(), rv.reactors.confirmedDate())) == 0
}

// track records the new requests and forgets those that have ended. It returns when it must be called again.
func (rv *reviewer) track(now protocols.Time, out *Effects) protocols.Time {
	requests, date := &rv.reactors.state.requests, rv.reactors.confirmedDate()
	for _, id := range slices.Sorted(maps.Keys(rv.seen)) {
		if requests.find(id) == nil {
			delete(rv.seen, id)
			delete(rv.objected, id)
			saveLater(out, numberedKey(recordSeen, uint64(id)), nil)
		}
	}
	next := protocols.Never
	for _, req := range requests.open {
		if _, ok := rv.seen[req.id]; !ok && date != 0 {
			rv.seen[req.id] = date
			value := codec.Write(func(c *codec.Codec) { codec.Int(c, 8, &date) })
			saveLater(out, numberedKey(recordSeen, uint64(req.id)), value)
		}
		if left := rv.timeLeft(req, date); left > 0 {
			if rv.isLate(req) {
				left = min(left, minute) // nothing announces that the wall clock is right again
			}
			next = min(next, after(now, left))
		}
	}
	return next
}

// votes returns this member's votes, which follow the operator's acts in a command. It takes the authors in turn, so
// that one author's requests cannot delay another's.
func (rv *reviewer) votes(now protocols.Time, acts []Op, problems *problemSet, out *Effects) []Op {
	isAct := make(map[Op]bool)
	for _, op := range acts {
		if op.isVote() {
			isAct[op] = true
		}
	}
	var ops []Op
	date := rv.reactors.confirmedDate()
	for _, req := range rv.reactors.state.requests.inTurn() {
		yes, no := requestOp(OpYes, req.id), requestOp(OpNo, req.id)
		vote, hasVoted := req.votes[rv.reactors.self]
		objection := module.ErrUndecided
		switch {
		case len(ops) == maxReviews:
			return ops
		case rv.timeLeft(req, date) == 0 && (vote != OpNo || isAct[yes]):
			objection = ErrExpired
		case !hasVoted && !isAct[yes] && !isAct[no] && !rv.isLate(req):
			var panicked error
			objection, panicked = rv.reactors.review(now, req)
			problems.add(req.module, "review", panicked)
		}

		if objection == nil {
			ops = append(ops, yes)
		} else if !errors.Is(objection, module.ErrUndecided) {
			ops = append(ops, no)
			rv.object(req.id, objection, out)
		}
	}
	return ops
}

// object emits Objected, once for each request.
func (rv *reviewer) object(id module.RequestID, reason error, out *Effects) {
	if !rv.objected[id] {
		rv.objected[id] = true
		out.Out = append(out.Out, Objected{Request: id, Err: reason})
	}
}
