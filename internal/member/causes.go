package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// haltReasons lists the wait reasons that explain most others, with causes before effects. For example, a member that
// has just started can't vote without a quorum, and there's no quorum until enough founders have started.
var haltReasons = slices.Concat([]string{replica.WaitStopped, membership.WaitFounders}, stallReasons)

// rootCauses chooses the waits to name in an error (spec replica-10). all is everything the member is waiting for, and
// own is what the failed call was waiting for. A halt explains both, so it's named instead. Alarms always come first.
func rootCauses(all, own []Wait) []Wait {
	if halt, isHalted := findWait(all, haltReasons...); isHalted {
		// A flood or a local failure, such as a broken listener, may be the reason for the halt.
		own = []Wait{halt}
		for _, w := range all {
			if w.Reason == WaitOverBudget || w.Reason == replica.WaitProblem {
				own = append(own, w)
			}
		}
	}
	return withAlarms(all, own)
}

// withAlarms returns the alarms in all, followed by the rest of chosen.
func withAlarms(all, chosen []Wait) []Wait {
	alarms := slices.DeleteFunc(slices.Clone(all), func(w Wait) bool { return !w.IsAlarm })
	isListed := func(w Wait) bool {
		_, ok := findWait(alarms, w.Reason)
		return ok
	}
	return slices.Concat(alarms, slices.DeleteFunc(slices.Clone(chosen), isListed))
}

// causes returns the [rootCauses] for a call that could be blocked by anything.
func (lc LoopContext) causes() []Wait {
	all := lc.waits()
	return rootCauses(all, all)
}

// keyCauses is like causes, but for a call that's waiting to use the keys after startup. Unless the member was
// restored, catching up doesn't take a quorum (spec keys-11).
func (lc LoopContext) keyCauses() []Wait {
	if !lc.isSeated() || lc.Core.Replica.IsRestored() || !lc.Core.IsCatchingUp() {
		return lc.causes()
	}
	const until = "this member has caught up, or has seen no new log entries for five seconds"
	return withAlarms(lc.waits(), []Wait{{Wait: module.Wait{Until: until}}})
}

// Explain adds the root causes to a timeout error. own is what the call was waiting for, if the caller knows.
func (m *Member) Explain(err error, own ...Wait) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	// If the member has stopped, there are no wait reasons to add.
	waits, _ := query(m.ctx, m, func(lc LoopContext) ([]Wait, error) {
		if len(own) == 0 {
			return lc.causes(), nil
		}
		return rootCauses(lc.waits(), own), nil
	})
	return withWaits(err, waits)
}

// withWaits extends an error with what the member was waiting for.
func withWaits(err error, waits []Wait) error {
	if len(waits) == 0 {
		return err
	}
	events := strings.Join(xslices.Map(waits, Wait.text), "; and until ")
	return fmt.Errorf("%w, while waiting until %s", err, events)
}

func (w Wait) text() string {
	text := w.Until
	if len(w.Names) > 0 {
		text += " (" + strings.Join(w.Names, ", ") + ")"
	}
	if w.Subject != "" {
		text += ", for " + w.Subject
	}
	return text
}
