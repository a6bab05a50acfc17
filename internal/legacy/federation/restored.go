package federation

import (
	"errors"

	"github.com/frostfed/frostfed/internal/legacy/agree"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// An older database holds lists and transactions that the operator may have taken back since. So after a restore this member
// consents to none of them by itself. Those to which it still consents in the log stand; the operator has to add the others again.

// suspendWishes puts aside what this member's operator asked for before the database was copied.
func (c *Core) suspendWishes(out *Effects) {
	for _, w := range c.sortedWishes() {
		if p := c.payloads[w.payload]; p != nil && p.wanted && !w.over() {
			w.verdict = policy.Verdict{Rule: policy.ConsentUnknown, Reason: "this member was restored from an older database, and reads the log first"}
			c.saveWish(out, w)
		}
	}
}

// standing is the verdict on a wish whose consent the log shows. This member never repeats it: the others may have shown it
// an old position only, and the entry that takes the consent back is still to come. So it also ends with the epoch.
var standing = policy.Verdict{Allow: true, Rule: policy.Allowed, Reason: "as the log shows it since this member was restored"}

// inherited reports whether a wish is from before a restore, and the log decides on it.
func (w *wish) inherited() bool {
	return w.verdict.Rule == policy.ConsentUnknown || w.verdict == standing
}

// resumeWishes decides on them with each new entry, once this member has read the log of the current epoch as far as the others had it.
func (l *log) resumeWishes(now protocols.Time, out *Effects) {
	c := l.core
	if l.resumed == l.state || l != c.acting.log || !c.chainReady || c.rereading() || c.bonded != nil && !c.bonded.alive {
		return
	}
	if v := l.machine.View(); v.Abstains != nil && !errors.Is(v.Abstains, agree.ErrOlder) || l.state.Position()+1 < v.Since {
		return
	}
	l.resumed = l.state
	for _, w := range c.sortedWishes() {
		if !w.inherited() {
			continue
		}
		verdict := policy.Verdict{Rule: WithdrawnRule, Reason: "this member was restored from an older database, and the log does not show its consent"}
		if backs(l.state.Debt(w.debt), l.era.index, w.payload) {
			verdict = standing
		}
		if verdict != w.verdict {
			c.settleVerdict(now, out, w, verdict, 0) // the daily limit has counted it
			l.pursue(now, out)
		}
	}
}
