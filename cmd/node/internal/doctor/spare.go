package doctor

import (
	"context"

	"github.com/frostfed/frostfed/internal/member"
)

func (e *exam) checkTimeout(context.Context) []Check {
	if e.config == nil || e.config.Timeout() >= member.SafeTimeout {
		return nil
	}
	seen := "it is " + e.config.MemberTimeout + ", so an ordinary outage can give a member's seat to a spare"
	return []Check{warning("member_timeout", seen, "agree on at least 1d with the other operators, and restart")}
}
