package diagnosis

import "testing"

func TestDisagreementIsOnlyReportedWhileTheLogIsStalled(t *testing.T) {
	const (
		differs = " reported a different state than this node's after 0 log entries: " +
			".*differing releases are one possible cause.*isn't proof.*faulty member can lie.*upgrade.md"
		stalled = "PROBLEM the log is stalled"
	)
	cases := map[string]breakage{
		"two against two": {
			health:      "command",
			round:       2,
			disagreeing: "cd",
			want:        "PROBLEM c and d" + differs + "\n" + stalled,
		},
		"a liar can't hide an absent member": {
			health:      "command",
			round:       9,
			absent:      "c",
			disagreeing: "d",
			want:        stalled + ".*the operator of c must start the daemon\nPROBLEM d" + differs,
		},
		"a liar can't hide a member that isn't voting": {
			health:      "command",
			round:       9,
			awaited:     "b",
			disagreeing: "d",
			want:        stalled + ", with b online but not voting.*\nPROBLEM d" + differs,
		},
		"two liars of seven": {
			members:     "abcdefg",
			health:      "command",
			round:       9,
			disagreeing: "fg",
			want:        stalled + ".*\nPROBLEM f and g" + differs,
		},
		"a liar without a quorum": {
			health:      "quorum",
			round:       9,
			absent:      "bc",
			disagreeing: "d",
			want:        "PROBLEM too few members are online",
		},
		"a liar while the log advances": {
			round:       2,
			disagreeing: "d",
			want:        "OK all members are online",
		},
		"a liar wastes its own round while our command is late": {
			health:      "command",
			round:       1,
			disagreeing: "d",
			want:        stalled,
		},
		"a liar while this node is behind": {
			health:      "command",
			round:       9,
			isLagging:   true,
			disagreeing: "d",
			want:        "WARNING this node is catching up",
		},
		"a stall for another reason": {
			health: "command",
			round:  9,
			want:   stalled,
		},
	}
	for name, b := range cases {
		t.Run(name, func(t *testing.T) { wantDiagnoses(t, b.report(), b.want) })
	}
}
