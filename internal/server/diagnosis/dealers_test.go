package diagnosis

import (
	"fmt"
	"regexp"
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

// TestNoAdviceRestartsACeremonyWithoutEnoughDealers checks rule replica-10. A restart discards every dealing (keys-3).
func TestNoAdviceRestartsACeremonyWithoutEnoughDealers(t *testing.T) {
	type ids = []module.MemberID
	situations := map[string]struct {
		convicted, late ids
		absent          string
		missing         keys.MissingDealings
		canRestart      bool
	}{
		"one conviction":                 {convicted: ids{"b"}, canRestart: true},
		"the convicted member is lost":   {convicted: ids{"b"}, absent: "b", canRestart: true},
		"one member is lost":             {absent: "d", canRestart: true},
		"a dealer is lost after dealing": {convicted: ids{"b"}, absent: "d"},
		"a dealer has just gone offline": {
			convicted: ids{"b"}, absent: "d", missing: keys.MissingDealings{Count: 1, Dealers: ids{"d"}},
		},
		"a dealer is late": {
			convicted: ids{"b"}, late: ids{"d"}, missing: keys.MissingDealings{Count: 1, Dealers: ids{"d"}},
		},
		"two dealers are late": {late: ids{"c", "d"}, missing: keys.MissingDealings{Count: 1, Dealers: ids{"c", "d"}}},
		"it's impossible":      {convicted: ids{"b", "c"}, missing: keys.MissingDealings{Count: 1}},
	}
	causes := map[string]struct {
		waits  string
		stuck  string
		newKey *keys.Progress
	}{
		"overdue":          {waits: "reconfiguration member_overdue:b"},
		"waiting to leave": {waits: "reconfiguration too_few_members:b"},
		"large proof":      {waits: "reconfiguration proof_too_large:b"},
		"missing echoes":   {waits: "reconfiguration echoes:c"},
		"stuck echoes":     {waits: "reconfiguration echoes:c", stuck: "c"},
		"pending member":   {waits: "reconfiguration:z"},
		"queued key":       {waits: "reconfiguration", newKey: &keys.Progress{AwaitsChange: true, Missing: ids{"b"}}},
	}
	restart := regexp.MustCompile("member admit|member remove|key rotate")

	for situation, s := range situations {
		for cause, c := range causes {
			r := breakage{absent: s.absent, waits: c.waits, stuck: c.stuck}.report()
			r.ConvictedDealers = s.convicted
			r.MissingDealings = s.missing
			r.Stuck[keys.WaitDealings] = s.late
			r.NewKey = c.newKey
			want := s.canRestart
			if c.newKey != nil && s.absent == "d" {
				want = false // replacing b would also need d's vote
			}

			all := Of(r)

			for _, d := range all {
				wantShort(t, d)
			}
			if got := restart.MatchString(fmt.Sprint(all)); got != want {
				t.Errorf("%s, %s: the diagnoses are %+v; want a restart: %t", situation, cause, all, want)
			}
			if got := LacksDealers(r); got == s.canRestart {
				t.Errorf("%s, %s: LacksDealers = %t, want %t", situation, cause, got, !got)
			}
		}
	}
}

func TestDealersGuideExists(t *testing.T) {
	if procedureOf(t, when(levelProblem, "", dealersGuide, WaitReason(keys.WaitDealings))) == "" {
		t.Errorf("%q doesn't refer to a section", dealersGuide)
	}
}
