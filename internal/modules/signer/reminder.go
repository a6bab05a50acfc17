package signer

import (
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// firstReminder is much longer than signing normally takes, so most requests don't need a reminder.
const firstReminder = 5 * second

// A reminder resends this member's approval of an open request with exponential backoff (spec signer-4). To save on
// acknowledgements, approvals and the end of a signed request are sent as quiet messages. The reminder covers the loss
// of either one, because the proposer replies with msgEnd if the request is no longer open.
type reminder struct{ at, delay protocols.Time }

// remind resends an approval if it's due, and returns the time at which it should be called again.
func remind(now protocols.Time, fx *module.Effects, req *trackedRequest) protocols.Time {
	v := req.review
	if req.own != nil || v.verdict.Vote != Approve {
		return protocols.Never
	}

	if now >= v.reminder.at {
		if v.reminder.delay > 0 { // The first call after an approval only starts the timer.
			send(fx, message{typ: msgVerdict, id: req.ID, verdict: v.verdict}, req.Proposer)
		}
		delay := max(firstReminder, 2*v.reminder.delay)
		v.reminder = reminder{at: now + delay, delay: delay}
	}
	return v.reminder.at
}
