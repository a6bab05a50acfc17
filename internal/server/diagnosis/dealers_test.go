package diagnosis

import (
	"testing"

	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestAdviceForMissingDealings checks rule replica-10 for the step that replacing a member can't complete (keys-3).
func TestAdviceForMissingDealings(t *testing.T) {
	const (
		away   = "\nWARNING this node can't reach"
		advice = "must start the daemon.*won't help.*'Too few members can reshare'"
	)
	type ids = []module.MemberID
	onlyD := keys.MissingDealings{Count: 1, Dealers: ids{"d"}}
	cOrD := keys.MissingDealings{Count: 1, Dealers: ids{"c", "d"}}

	cases := map[string]struct {
		breakage
		missing keys.MissingDealings
		newKey  *keys.Progress
	}{
		"the ceremony has just begun": {
			breakage: breakage{waits: "reconfiguration:d dealings:d", want: "OK all.*\nOK .*waiting for d: no action"},
			missing:  onlyD,
		},
		"another member may still deal": {
			breakage: breakage{waits: "reconfiguration:cd dealings:cd", stuck: "d", want: "WARNING .*stuck waiting"},
			missing:  cOrD,
		},
		"the last dealer is offline": {
			breakage: breakage{
				absent: "d",
				waits:  "reconfiguration:d dealings:d too_few_members:b member_overdue:d",
				stuck:  "d",
				want:   "PROBLEM a key ceremony can't finish without d: the operator of d " + advice + ".*" + away,
			},
			missing: onlyD,
		},
		"one of two dealers is online": {
			breakage: breakage{
				absent: "d",
				waits:  "reconfiguration:cd dealings:cd",
				stuck:  "cd",
				want:   "WARNING this node can't reach.*\nWARNING .*without at least 1 of c and d: .*" + advice,
			},
			missing: cOrD,
		},
		"the last dealer is online but overdue": {
			breakage: breakage{
				waits: "reconfiguration:d dealings:d too_few_members:b member_overdue:d",
				stuck: "d",
				want:  "PROBLEM a key ceremony can't finish without d: the operator of d " + advice,
			},
			missing: onlyD,
		},
		"an overdue member isn't needed as a dealer": {
			breakage: breakage{
				absent: "d",
				waits:  "reconfiguration:cd dealings:cd member_overdue:d",
				stuck:  "d",
				want:   "PROBLEM .*too long for d.*--replace d'" + away + ".*\nWARNING .*stuck waiting for d",
			},
			missing: cOrD,
		},
		"this node is catching up": {
			breakage: breakage{
				absent:    "d",
				health:    "command",
				isLagging: true,
				waits:     "reconfiguration:d dealings:d",
				stuck:     "d",
				want:      "WARNING this node is catching up",
			},
			missing: onlyD,
		},
		"a new key is queued": {
			breakage: breakage{
				absent: "d",
				waits:  "reconfiguration:d dealings:d",
				stuck:  "d",
				want:   "PROBLEM .*without d.*" + away + ".*\nWARNING key .*needs d: .*run 'frostfed doctor'$",
			},
			missing: onlyD,
			newKey:  &keys.Progress{Name: "k", AwaitsChange: true, Missing: ids{"d"}},
		},
		"the log is halted": {
			breakage: breakage{
				absent: "cd",
				health: "quorum",
				waits:  "reconfiguration:cd dealings:cd",
				stuck:  "cd",
				want:   "PROBLEM too few members are online",
			},
			missing: cOrD,
		},
		"too many dealers were convicted": {
			breakage: breakage{
				waits: "reconfiguration dealings too_few_members:bc",
				want:  "PROBLEM a key ceremony can never finish.*new federation",
			},
			missing: keys.MissingDealings{Count: 1},
		},
		"a pending member sees that too many were convicted": {
			breakage: breakage{
				role:    member.RolePending,
				members: "bcde",
				health:  "dealings",
				waits:   "reconfiguration",
				want:    "PROBLEM a key ceremony can never finish.*\nWARNING this node's admission is stalled",
			},
			missing: keys.MissingDealings{Count: 1},
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := c.report()
			r.MissingDealings = c.missing
			r.NewKey = c.newKey

			wantDiagnoses(t, r, c.want)
		})
	}
}

func TestDealersGuideExists(t *testing.T) {
	if procedureOf(t, when(levelProblem, "", dealersGuide, WaitReason(keys.WaitDealings))) == "" {
		t.Errorf("%q doesn't refer to a section", dealersGuide)
	}
}
