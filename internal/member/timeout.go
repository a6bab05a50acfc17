package member

import (
	"fmt"
	"time"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// SafeTimeout is the shortest Config.MemberTimeout suitable for production. It spans four default heartbeats
// (spec replica-6).
const SafeTimeout = 24 * time.Hour

// CheckTimeout verifies that d is an acceptable value for Config.MemberTimeout. There's an upper limit so that the
// warning about overdue members can't be turned off.
func CheckTimeout(d time.Duration) error {
	if d < 10*time.Second || d > 30*24*time.Hour {
		return fmt.Errorf("%v is not between 10 seconds and 30 days", d)
	}
	return nil
}

// tuning derives the core's heartbeat and its timeouts for overdue members (spec membership-3) from MemberTimeout.
func (c Config) tuning() core.Tuning {
	timeout := protocols.Time(c.MemberTimeout.Milliseconds())
	tuning := core.Tuning{Timeouts: membership.Timeouts{Silence: timeout, MemberSteps: timeout}}
	tuning.SkipAfter = c.SkipAfter
	if c.MemberTimeout < SafeTimeout {
		tuning.Heartbeat = timeout / 4 // Zero still selects the default.
	}
	return tuning
}
