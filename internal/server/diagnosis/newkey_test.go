package diagnosis

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestNewKeyDiagnosis checks that the operators are only asked to act if rule keys-12 can't finish the key.
func TestNewKeyDiagnosis(t *testing.T) {
	type ids = []module.MemberID
	const (
		minute = 60_000
		away   = "WARNING this node can't reach .*\n"
	)
	cases := map[string]struct {
		breakage
		progress keys.Progress

		wantReplacement bool
	}{
		"everyone is online": {
			breakage: breakage{waits: "key_generation:bcd", want: "OK all .*\nOK key .k. is being created: no action"},
			progress: keys.Progress{MaxSkipped: 1, RestartIn: minute},
		},
		"a late member": {
			breakage: breakage{
				absent: "d",
				waits:  "key_generation:d",
				stuck:  "d",
				want:   away + "OK key .k. is waiting for d: no action needed; .* without d within a minute",
			},
			progress: keys.Progress{Missing: ids{"d"}, Late: ids{"d"}, MaxSkipped: 1},
		},
		"a skipped member": {
			breakage: breakage{
				absent: "d",
				waits:  "transcript",
				want:   away + "OK key .k. has skipped d .skipped members still get shares.: no action needed",
			},
			progress: keys.Progress{Missing: ids{"d"}, Skipped: ids{"d"}, MaxSkipped: 1, RestartIn: protocols.Never},
		},
		"a skipped member and a late one": {
			breakage: breakage{
				members: "abcdefg",
				waits:   "acknowledgements:c",
				want:    "OK all .*\nOK .* skipped d .*, and is waiting for c: .* without c within 2 minutes",
			},
			progress: keys.Progress{Skipped: ids{"d"}, Late: ids{"c"}, MaxSkipped: 2, RestartIn: 2 * minute},
		},
		"a withheld transcript vote": {
			breakage: breakage{waits: "transcript", stuck: "c", want: "WARNING .*stuck .* c.*\nOK .*skipped d"},
			progress: keys.Progress{Skipped: ids{"d"}, MaxSkipped: 1, RestartIn: protocols.Never},
		},
		"restored members": {
			breakage: breakage{
				waits: "key_generation echoes:bc",
				stuck: "bc",
				want:  "OK all .*\nOK .*no action needed; .* it will restart within a minute",
			},
			progress: keys.Progress{MaxSkipped: 1},
		},
		"the members don't agree on whom to skip": {
			breakage: breakage{waits: "key_generation:d", stuck: "d", want: "WARNING .*stuck waiting for d"},
			progress: keys.Progress{Missing: ids{"d"}, Late: ids{"d"}, MaxSkipped: 1, RestartIn: -minute},
		},
		"no quorum": {
			breakage: breakage{
				absent: "cd",
				health: "quorum",
				want:   "PROBLEM too few .*\nWARNING .*missing c and d, but can only skip 1 of them: .*must start",
			},
			progress: keys.Progress{Missing: ids{"c", "d"}, MaxSkipped: 1},
		},
		"one member is offline and another doesn't help": {
			breakage: breakage{absent: "d", waits: "dealings:c", want: away + "WARNING .*missing c and d, .*doctor"},
			progress: keys.Progress{Missing: ids{"c", "d"}, Skipped: ids{"d"}, MaxSkipped: 1},
		},
		"a large committee with a quorum": {
			breakage: breakage{
				members: "abcdefghijklmnopqrstu",
				absent:  "opqrstu",
				want:    away + "WARNING .*can only skip 6 of them: .*start the daemon",
			},
			progress:        keys.Progress{Missing: ids{"o", "p", "q", "r", "s", "t", "u"}, MaxSkipped: 6},
			wantReplacement: true,
		},
		"two members": {
			breakage: breakage{
				members: "ab",
				absent:  "b",
				health:  "quorum",
				want:    "PROBLEM too few .*\nWARNING .*a committee of two .*: the operator of b must start the daemon",
			},
			progress: keys.Progress{Missing: ids{"b"}},
		},
		"a change in progress": {
			breakage: breakage{want: "OK all .*\nOK key .k. is waiting for a membership change or rotation: no action"},
			progress: keys.Progress{AwaitsChange: true},
		},
		"a stuck change": {
			breakage: breakage{waits: "dealings:c", stuck: "c", want: "WARNING .*stuck .*\nWARNING .*has stalled"},
			progress: keys.Progress{AwaitsChange: true},
		},
		"a change without a member": {
			breakage:        breakage{absent: "d", want: away + "WARNING .*that needs d: the operator of d must start"},
			progress:        keys.Progress{AwaitsChange: true, Missing: ids{"d"}},
			wantReplacement: true,
		},
		"a change without a pending member": {
			breakage: breakage{want: "WARNING .*that needs z: the operator of z must start"},
			progress: keys.Progress{AwaitsChange: true, Missing: ids{"z"}},
		},
	}
	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			r := test.report()
			r.NewKey = &test.progress
			r.NewKey.Name = "k"

			wantDiagnoses(t, r, test.want)

			var actions string
			for _, d := range Of(r) {
				actions += d.Action + "\n"
			}
			if got := strings.Contains(actions, "--replace"); got != test.wantReplacement {
				t.Errorf("the actions are\n%swant them to advise a replacement: %t", actions, test.wantReplacement)
			}
			if strings.Contains(actions, "key rotate") {
				t.Errorf("the actions are\n%swant no rotation", actions)
			}
		})
	}
}
