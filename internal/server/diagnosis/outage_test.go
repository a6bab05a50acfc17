package diagnosis

import (
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/member"
)

// withOutages returns the report after adding the members' outages, one letter per member.
func (b breakage) withOutages(unusable, behind string) member.Report {
	r := b.report()
	for i, p := range r.Members {
		switch {
		case strings.Contains(unusable, string(p.ID)):
			r.Members[i].Outage = member.NodeUnusable
		case strings.Contains(behind, string(p.ID)):
			r.Members[i].Outage = member.NodeBehind
		}
	}
	return r
}

// TestOutageIsNamedInsteadOfItsEffects checks rule chain-13.
func TestOutageIsNamedInsteadOfItsEffects(t *testing.T) {
	cases := map[string]struct {
		breakage
		unusable, behind string
	}{
		"one of seven": {unusable: "d", breakage: breakage{
			members: "abcdefg",
			want:    "WARNING d's Bitcoin node is down or out of sync: the operator of d must run 'frostfed doctor'",
		}},
		"one of four": {unusable: "d", breakage: breakage{
			waits: "chain_behind",
			want:  "WARNING d's Bitcoin node .*, and one more failure will halt payouts: .*\nOK .*catching up",
		}},
		"two of four": {unusable: "cd", breakage: breakage{
			waits: "chain_behind fee_reports:cd signature signers:cd",
			stuck: "cd",
			want:  "PROBLEM the Bitcoin nodes of c and d are .*, and too few members can pay: the operators of c and d",
		}},
		"one is away too": {unusable: "d", breakage: breakage{
			absent: "c",
			waits:  "chain_behind signature",
			stuck:  "cd",
			want:   "PROBLEM d's Bitcoin node .*too few members can pay.*\nWARNING this node can't reach c: ",
		}},
		"not stuck yet": {unusable: "cd", breakage: breakage{
			waits: "chain_behind signature signers:cd",
			want:  "PROBLEM the Bitcoin nodes of c and d",
		}},
		"one is paused too": {unusable: "d", breakage: breakage{
			paused: "c",
			want:   "PROBLEM d's Bitcoin node .*too few members can pay.*\nWARNING c paused signing: ",
		}},
		"behind, and one is away": {behind: "d", breakage: breakage{
			absent: "c",
			want:   "PROBLEM d's Bitcoin node .*too few members can follow the chain.*\nWARNING .*reach c: ",
		}},
		"another member keeps quiet": {unusable: "d", breakage: breakage{
			waits: "chain_behind",
			stuck: "cd",
			want:  "PROBLEM .*can't follow the chain without the Bitcoin nodes of c and d: .*\nWARNING d's Bitcoin",
		}},
		"an excuse for not signing": {behind: "d", breakage: breakage{
			paused: "c",
			waits:  "signature",
			stuck:  "d",
			want:   "WARNING with c paused.*\nWARNING a transaction is stuck .* from d: .*\nWARNING d's Bitcoin node",
		}},
		"an application's request": {unusable: "cd", breakage: breakage{
			waits: "signers:bcd",
			want:  "PROBLEM the Bitcoin nodes of c and d.*\nOK a signature is waiting for b",
		}},
		"own node": {unusable: "a", breakage: breakage{
			waits: "bitcoin_node",
			want:  "PROBLEM your Bitcoin node is not ready: ",
		}},
		"own node is behind": {behind: "a", breakage: breakage{
			waits: "node_behind",
			want:  "WARNING your Bitcoin node is missing blocks",
		}},
		"own node, and one is away": {unusable: "a", breakage: breakage{
			absent: "d",
			waits:  "bitcoin_node",
			want:   "PROBLEM your Bitcoin node is not ready, and too few members can pay: .*\nWARNING .*reach d: ",
		}},
		"a halt": {unusable: "b", breakage: breakage{
			absent: "cd",
			health: "quorum",
			want:   "PROBLEM too few members are online",
		}},
		"a pending member": {unusable: "cd", breakage: breakage{
			role:    member.RolePending,
			members: "bcde",
			health:  "reconfiguration",
			want:    "WARNING this node has been admitted.*\nOK a key ceremony",
		}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { wantDiagnoses(t, c.withOutages(c.unusable, c.behind), c.want) })
	}
}

// TestEveryMixOfAbsencesPausesAndOutages checks rule chain-13 for every way that up to four members, including this
// one, can fail while the log still has a quorum.
func TestEveryMixOfAbsencesPausesAndOutages(t *testing.T) {
	states := []string{"", "absent", "paused", "behind", "unusable", "paused behind", "paused unusable"}
	mixes := [][]string{nil}
	for range 4 {
		var longer [][]string
		for _, mix := range mixes {
			for _, state := range states {
				longer = append(longer, append(slices.Clone(mix), state))
			}
		}
		mixes = longer
	}

	for _, members := range []string{"abc", "abcd", "abcde", "abcdefg"} {
		for _, mix := range mixes {
			checkMix(t, members, mix)
		}
	}
}

// checkMix checks the diagnoses when the first few members are in the given states.
func checkMix(t *testing.T, members string, mix []string) {
	in := func(states ...string) (letters string) {
		for i, state := range mix[:min(len(mix), len(members))] {
			if slices.ContainsFunc(states, func(s string) bool { return strings.Contains(state, s) }) {
				letters += members[i : i+1]
			}
		}
		return letters
	}
	b := breakage{members: members, absent: in("absent"), paused: in("paused")}
	tolerated := len(members) - b.report().Committee.Threshold()
	if mix[0] == "absent" || len(b.absent) > tolerated {
		return
	}
	switch {
	case strings.Contains(mix[0], "unusable"):
		b.waits = "bitcoin_node"
	case strings.Contains(mix[0], "behind"):
		b.waits = "node_behind"
	}
	cannotSign := in("absent", "paused", "unusable")
	cannotFollow := in("absent", "behind", "unusable")
	isStalled := max(len(cannotSign), len(cannotFollow)) > tolerated
	if len(cannotFollow) > tolerated {
		b.waits += " chain_behind"
		b.stuck = cannotFollow
	}

	r := b.withOutages(in("unusable"), in("behind"))
	all := Of(r)

	var causes, named string
	for _, d := range all {
		causes += d.Cause + "\n"
		switch d.Kind {
		case "bitcoin_node", "node_behind":
			named += "a"
		case "member_bitcoin_node", "chain_behind":
			for _, id := range d.Members {
				named += string(id)
			}
		}
	}
	fail := func(want string) { t.Fatalf("%s with %q: the causes are\n%swant %s", members, mix, causes, want) }

	if want := isStalled || b.waits == "bitcoin_node"; (all[0].Level == levelProblem) != want {
		fail("a problem exactly if payouts have stalled or this member's node is unusable")
	}
	if strings.Contains(causes, "too few members can") != isStalled {
		fail("'too few members' exactly if payouts have stalled")
	}
	if isStalled && strings.Contains(causes, "will halt") {
		fail("no warning about a further failure")
	}
	if got := string(slices.Sorted(slices.Values([]byte(named)))); got != in("behind", "unusable") {
		fail("each outage to be named once")
	}
	if named != "" && all[0].Level == levelOK {
		fail("at least a warning")
	}
	if StaleWarning(r) != StaleWarning(b.report()) {
		fail("the same stale warning as without the reports")
	}
}
