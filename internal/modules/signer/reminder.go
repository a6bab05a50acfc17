package signer

import (
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// firstReminder is much longer than a signature normally takes, so most requests need no reminder.
const firstReminder = 5 * second

// A reminder repeats this member's approval of an open request, after a delay that doubles (G4). An approval and the
// end of a signed request travel as quiet messages, which saves their acknowledgements. The reminder makes up for the
// loss of either, because the proposer answers it with the end if the request is no longer open.
type reminder struct{ at, delay protocols.Time }

// remind repeats an approval if that is due, and returns when it must be called again.
func remind(now protocols.Time, fx *module.Effects, e *entry) protocols.Time {
	v := e.review
	if e.own != nil || v.verdict.Vote != Approve {
		return protocols.Never
	}

	if now >= v.reminder.at {
		if v.reminder.delay > 0 { // The first call after an approval only starts the timer.
			send(fx, message{typ: msgVerdict, id: e.ID, verdict: v.verdict}, e.Proposer)
		}
		delay := max(firstReminder, 2*v.reminder.delay)
		v.reminder = reminder{at: now + delay, delay: delay}
	}
	return v.reminder.at
}
