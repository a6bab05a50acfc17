package member

import (
	"fmt"
	"time"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// SafeTimeout is the shortest Config.MemberTimeout that suits a real federation. It spans four default heartbeats (R6).
const SafeTimeout = 24 * time.Hour

// CheckTimeout returns an error unless d may replace the default of Config.MemberTimeout. There is an upper limit,
// because the warning about an overdue member must not be switched off.
func CheckTimeout(d time.Duration) error {
	if d < 10*time.Second || d > 30*24*time.Hour {
		return fmt.Errorf("%v is not between 10 seconds and 30 days", d)
	}
	return nil
}

// tuning turns MemberTimeout into the core's timeouts for overdue members (M3), and into its heartbeat.
func (c Config) tuning() core.Tuning {
	timeout := protocols.Time(c.MemberTimeout.Milliseconds())
	tuning := core.Tuning{Timeouts: membership.Timeouts{Silence: timeout, MemberSteps: timeout}}
	if c.MemberTimeout < SafeTimeout {
		tuning.Heartbeat = timeout / 4 // Zero stays the default.
	}
	return tuning
}
