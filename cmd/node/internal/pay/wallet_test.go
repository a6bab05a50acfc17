package pay

import (
	"strings"
	"testing"
)

// TestWorstCaseFollowsTheCommitteeSize checks the factor in rule policy-3, for a limit of 0.6 BTC.
func TestWorstCaseFollowsTheCommitteeSize(t *testing.T) {
	amounts := map[int]string{2: "0.60000000", 3: "0.90000000", 4: "0.90000000", 5: "0.80000000", 6: "1.00000000"}
	for members, want := range amounts {
		if got := worstCase(60_000_000, members); !strings.Contains(got, "at most "+want+" BTC") {
			t.Errorf("%d members: %q, want at most %s BTC", members, got, want)
		}
	}
}
