package diagnosis

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// withLeavers returns b's report after the given members have asked to leave.
func (b breakage) withLeavers(leavers string) member.Report {
	r := b.report()
	for i, p := range r.Members {
		if strings.Contains(leavers, string(p.ID)) {
			r.Members[i].Causes = []membership.Cause{{Reason: membership.Left}}
		}
	}
	return r
}

// TestStoppedLeaverGetsOneDiagnosis checks rule membership-12.
func TestStoppedLeaverGetsOneDiagnosis(t *testing.T) {
	const replace = ": unless a spare .*member admit CARD --replace d'"
	const halts = ", and one more failure will halt the federation"
	cases := map[string]struct {
		breakage
		target []module.MemberID
	}{
		"still running": {breakage: breakage{
			waits: "too_few_members:d",
			want:  "PROBLEM the departure of d would weaken the federation" + replace,
		}},
		"stopped and overdue": {breakage: breakage{
			absent: "d", waits: "too_few_members:d member_overdue:d",
			want: "PROBLEM d left and can't be reached" + halts + replace,
		}},
		"one of seven": {breakage: breakage{
			members: "abcdefg", absent: "d", waits: "too_few_members:d",
			want: "PROBLEM d left and can't be reached" + replace,
		}},
		"another member is offline": {breakage: breakage{
			members: "abcdefg", absent: "bd", waits: "too_few_members:d",
			want: "PROBLEM d left and can't be reached" + halts + replace + "\nWARNING this node can't reach b" + halts,
		}},
		"a successor is admitted": {breakage: breakage{
			absent: "d",
			want:   "WARNING d left and can't be reached" + halts + ": the operators must finish the membership change",
		}},
		"an upgrade": {breakage: breakage{
			absent: "d", waits: "too_few_members:d upgrade:cd",
			want: "PROBLEM d left and can't be reached, so an upgrade is waiting for that seat.*" + replace +
				"\nWARNING an upgrade is waiting for c: the operator of c must install",
		}},
		"a change that keeps its seat": {
			breakage: breakage{
				absent: "d", stuck: "d", waits: "reconfiguration:d key_generation:d too_few_members:d",
				want: "PROBLEM d left and can't be reached, so a membership change .* that seat.*" + replace,
			},
			target: []module.MemberID{"a", "c", "d", "y"},
		},
		"the others need it back": {breakage: breakage{
			absent: "cd", health: "quorum", waits: "too_few_members:d",
			want: "PROBLEM too few members are online: the operators of c and d must start the daemon",
		}},
	}

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := c.withLeavers("d")
			r.TargetCommittee = c.target
			wantDiagnoses(t, r, c.want)
		})
	}
}

func TestNewKeySaysThatItWaitsForTheLeaversSeat(t *testing.T) {
	r := breakage{absent: "d", waits: "reconfiguration:d too_few_members:d"}.withLeavers("d")
	r.TargetCommittee = r.Committee.Members
	r.NewKey = &keys.Progress{Name: "k", AwaitsChange: true, Missing: []module.MemberID{"d"}}

	wantDiagnoses(t, r, "PROBLEM d left and .*, so .*\nPROBLEM key \"k\" .* needs d: unless .*--replace d'")
}

// TestLeaverIsToldWhetherItCanStop checks rule membership-12.
func TestLeaverIsToldWhetherItCanStop(t *testing.T) {
	const keep = "keep its data directory, backup and passphrase.*bond goes to bcrt1q.*at block 120"
	cases := map[string]struct {
		breakage
		departure member.Departure
	}{
		"one of four": {departure: member.MayStop, breakage: breakage{
			want: "WARNING .*can be shut down: you can stop it .*need it back if they lose 1 more; " + keep,
		}},
		"one of seven": {departure: member.MayStop, breakage: breakage{
			members: "abcdefg",
			want:    "WARNING .*can be shut down: you can stop it .*need it back if they lose 2 more; " + keep,
		}},
		"one of two": {departure: member.StillNeeded, breakage: breakage{
			members: "ab",
			want:    "WARNING .*stopping would halt the federation, which needs 2 members: vote .*" + keep + "\n.*",
		}},
		"another member is offline": {departure: member.StillNeeded, breakage: breakage{
			absent: "b",
			want:   "WARNING .*would halt the federation, which needs 3 members and can't count on b .*\n.*reach b",
		}},
		"a handover": {departure: member.HandingOver, breakage: breakage{
			want: "WARNING .*must keep running until the others have taken over: .*--wait' returns .*" + keep,
		}},
	}

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			c.waits = "too_few_members:a"
			r := c.withLeavers("a")
			r.Departure = c.departure
			r.RefundAddress = "bcrt1q" + strings.Repeat("q", 58)
			r.RefundHeight = 120
			wantDiagnoses(t, r, c.want)
		})
	}
}
