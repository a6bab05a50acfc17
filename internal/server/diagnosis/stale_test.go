package diagnosis

import (
	"slices"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/protocols/replica"
)

// TestStaleWarningQuotesTheStatus checks rule replica-10. Each case's want is part of the warning, or empty for none.
func TestStaleWarningQuotesTheStatus(t *testing.T) {
	const pending = member.RolePending
	cases := map[string]breakage{
		"nothing":                 {},
		"a member is away":        {absent: "d"},
		"too many pauses":         {paused: "cd"},
		"a busy log":              {isLagging: true},
		"a new block":             {waits: "chain_behind"},
		"a slow Bitcoin node":     {waits: "node_behind", stuck: "a"},
		"a handover":              {waits: "reconfiguration:z closing_entry"},
		"a pending member":        {role: pending, health: "reconfiguration"},
		"a member about to leave": {role: member.RoleLeaving},

		"no quorum":            {absent: "cd", health: "quorum", want: "too few members"},
		"a theft during halt":  {absent: "cd", health: "quorum", waits: "unrecognized_spend", want: "too few members"},
		"only a majority":      {members: "abcde", absent: "de", health: "quorum", majorityKeys: 1, want: "to vote"},
		"cut off":              {absent: "bcd", health: "quorum", want: "none of the other members"},
		"a stalled log":        {health: "command", want: "stalled"},
		"catching up":          {health: "command", isLagging: true, want: "catching up with the log"},
		"far behind":           {health: "snapshot", want: "far behind"},
		"restored":             {health: "not_voting", notVoting: consensus.ErrRestored, want: "restored"},
		"forked":               {health: "not_voting", notVoting: consensus.ErrForked, want: "forked"},
		"diverged":             {health: "stopped", stopped: replica.ErrDiverged, want: "stopped following"},
		"a late founder":       {isInSetup: true, absent: "d", health: "founders_missing", want: "setup"},
		"an outsider":          {role: member.RoleOutsider, health: "admission", want: "admitted"},
		"handing over":         {role: member.RoleLeaving, health: "release", want: "new committee"},
		"removed":              {role: member.RoleDeparted, health: "admission", want: "removed"},
		"pending, no quorum":   {role: pending, absent: "cd", health: "quorum", want: "too few members"},
		"pending, catching up": {role: pending, health: "entries", isLagging: true, want: "catching up with the log"},

		"no Bitcoin node":  {waits: "bitcoin_node", isChainBehind: true, want: "your Bitcoin node"},
		"an unread block":  {waits: "bitcoin_node", want: "your Bitcoin node"},
		"a deep reorg":     {waits: "deep_reorganization", isChainBehind: true, want: "dropped a block"},
		"a reorg":          {waits: "chain_fork", isChainBehind: true, want: "your Bitcoin node"},
		"many new blocks":  {waits: "chain_behind", isChainBehind: true, want: "catching up with the chain"},
		"stuck on a block": {waits: "chain_behind", stuck: "cd", want: "can't follow the chain"},
	}
	for name, b := range cases {
		t.Run(name, func(t *testing.T) {
			got := StaleWarning(b.report())

			if !strings.Contains(got, b.want) || (got == "") != (b.want == "") {
				t.Fatalf("StaleWarning = %q, want %q", got, b.want)
			}
			isQuoted := func(d Diagnosis) bool { return d.Cause == got }
			if all := Of(b.report()); got != "" && !slices.ContainsFunc(all, isQuoted) {
				t.Errorf("StaleWarning = %q, want one of the causes in %+v", got, all)
			}
		})
	}
}

// Other members can cause many waits at will, and none of those may cast doubt on a healthy member's answers.
func TestOnlyChainWaitsMakeAHealthyMemberStale(t *testing.T) {
	want := []string{"bitcoin_node", "chain_behind", "deep_reorganization", "fee_reports", "import"}

	var got []string
	for name := range pb.Wait_Reason_value {
		reason := strings.ToLower(strings.TrimPrefix(name, "REASON_"))
		if StaleWarning(breakage{waits: reason + ":d", stuck: "d"}.report()) != "" {
			got = append(got, reason)
		}
	}
	slices.Sort(got)

	if !slices.Equal(got, want) {
		t.Errorf("the waits that cause a warning once they're stuck are %q, want %q", got, want)
	}
}
