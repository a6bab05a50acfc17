package federation

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// The operator's command judges what the rules allow. It may take long, and members send as many
// requests as they like. So the payouts of this member's operator go first, and for all else the
// members take turns.

// maxAsked is the number of requests that the command judges at once. One place is reserved for payouts.
const maxAsked = 4

// askAgain is after how many milliseconds the command is asked again that failed to judge a request. Until it answers, it is asked
// about one such request at a time: there may be thousands, and each may start a process.
const askAgain = 10_000

// externalState is the state of the operator's command for one request.
type externalState uint8

const (
	externalNotAsked externalState = iota
	externalWaits                  // for a place
	externalAsked
	externalAllowed
)

// pending reports whether an answer is to come.
func (s externalState) pending() bool { return s == externalWaits || s == externalAsked }

// failed reports whether the command was to judge a request and did not.
func failed(v policy.Verdict) bool {
	return slices.Contains([]policy.Rule{policy.ExternalTimeout, policy.ExternalFailed, policy.ExternalGarbage}, v.Rule)
}

// opinion is this member's verdict on a request.
type opinion struct {
	verdict policy.Verdict // Rule is empty before the first judgement
	asked   externalState
	turn    uint64 // number of the last question to the operator's command; 0: none
	order   uint64 // in which this member came to know the request
}

// questions tracks the requests that the operator's command judges.
type questions struct {
	running map[RequestID]bool
	last    map[protocols.NodeID]uint64 // number of the last question about a request of that member
	count   uint64
	again   protocols.Time // from when on it is asked about one more request on which it failed
	wake    protocols.Time // when such a request waits for that; else Never
}

// question is a request that waits for the command.
type question struct {
	*opinion
	id       RequestID
	payout   bool
	proposer protocols.NodeID
	describe func() policy.ExternalRequest
}

// before reports whether q is to be asked sooner than o.
func (q *question) before(o *question, last map[protocols.NodeID]uint64) bool {
	if q.payout != o.payout {
		return q.payout
	}
	return cmp.Or(cmp.Compare(last[q.proposer], last[o.proposer]), cmp.Compare(q.turn, o.turn), cmp.Compare(q.order, o.order)) < 0
}

// askCommand hands over as many of the waiting requests as there are places.
func (c *Core) askCommand(now protocols.Time, out *Effects) {
	c.questions.wake = protocols.Never
	for {
		next := c.nextQuestion(now)
		if n := len(c.questions.running); next == nil || n >= maxAsked || n == maxAsked-1 && !next.payout {
			return
		}
		c.questions.count++
		next.asked, next.turn = externalAsked, c.questions.count
		c.questions.last[next.proposer] = c.questions.count
		c.questions.running[next.id] = true
		if failed(next.verdict) {
			c.questions.again = now + askAgain
		}
		body, err := json.Marshal(next.describe())
		if err != nil {
			panic(fmt.Sprintf("federation: a plain struct does not encode: %v", err))
		}
		out.Out = append(out.Out, AskExternal{Request: next.id, Input: body})
	}
}

func (c *Core) nextQuestion(now protocols.Time) (next *question) {
	consider := func(q question) {
		switch {
		case c.questions.running[q.id]:
		case failed(q.verdict) && now < c.questions.again:
			c.questions.wake = c.questions.again
		case next == nil || q.before(next, c.questions.last):
			next = &q
		}
	}
	for id, w := range c.wishes {
		if w.asked == externalWaits && c.payloads[id] != nil {
			consider(question{&w.opinion, RequestID(id), w.kind == KindPayout, c.wishedBy(w), func() policy.ExternalRequest { return c.describeWish(w) }})
		}
	}
	for id, m := range c.messages {
		if m.asked == externalWaits && !m.over(c.height()) {
			consider(question{&m.opinion, id, false, m.proposer, func() policy.ExternalRequest { return c.describeMessage(m) }})
		}
	}
	return next
}

// wishedBy is the member that a transaction came from. Payout lists come from this member's operator.
func (c *Core) wishedBy(w *wish) protocols.NodeID {
	if l := c.home(w.debt); w.kind == KindTransaction && l != nil {
		if d := l.state.Debt(w.debt); d != nil {
			if i := slices.IndexFunc(d.Claims, func(cl treasury.Claim) bool { return cl.Payload == w.payload }); i >= 0 {
				return l.era.members[d.Claims[i].Author]
			}
		}
	}
	return c.cfg.Self
}

// describeWish returns the external command's input. The input carries the ID of AskExternal, because a command that
// keeps running must repeat that ID in its answer. Each version of a payout list or transaction has an ID of its own.
func (c *Core) describeWish(w *wish) policy.ExternalRequest {
	p := c.payloads[w.payload]
	if p.list != nil {
		return policy.PayoutRequest(w.payload, p.list)
	}
	if _, spend := c.judgeTransaction(p.foreign); spend != nil {
		return policy.TransactionRequest(w.payload, spend)
	}
	return policy.ExternalRequest{}
}

func (c *Core) describeMessage(m *message) policy.ExternalRequest {
	k := c.keys.active(m.key)
	if k == nil {
		return policy.ExternalRequest{}
	}
	return policy.MessageRequest(m.id, SuiteName(k.suite()), k.publicKey(), m.body)
}

// ExternalVerdict brings the answer to AskExternal. All else is judged again, since time has
// passed.
func (c *Core) ExternalVerdict(now protocols.Time, id RequestID, v policy.Verdict) (out Effects) {
	delete(c.questions.running, id)
	if m := c.messages[id]; m != nil && m.asked == externalAsked {
		c.answered(now, &m.opinion, v)
		if v.Allow {
			v = c.judgeMessage(m)
		}
		c.settleMessage(now, &out, m, v)
	}
	if w := c.wishes[treasury.PayloadID(id)]; w != nil && w.asked == externalAsked {
		c.answered(now, &w.opinion, v)
		if v.Allow {
			c.judgeWishes(now, &out)
		} else {
			c.settleVerdict(now, &out, w, v, 0)
		}
	}
	c.askCommand(now, &out)
	return out
}

func (c *Core) answered(now protocols.Time, o *opinion, v policy.Verdict) {
	switch {
	case failed(v):
		o.asked = externalWaits
		if c.questions.again <= now {
			c.questions.again = now + askAgain
		}
		return
	case v.Allow:
		o.asked = externalAllowed
	default:
		o.asked = externalNotAsked
	}
	if failed(o.verdict) {
		c.questions.again = now // it works again
	}
}
