package model

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// Search bounds for consensus.pml. A single search with all of them would be too large, so rounds and committees are
// searched separately. STALE_UNLOCK needs three rounds, and the handover rules need two slots.
const (
	threeRounds  = "-DSLOTS=1 -DROUNDS=3"
	twoRounds    = "-DSLOTS=1 -DROUNDS=2"
	withRestore  = "-DSLOTS=2 -DROUNDS=1 -DRESTORE"
	withHandover = "-DSLOTS=2 -DROUNDS=1 -DHANDOVER"
	withBoth     = "-DSLOTS=2 -DROUNDS=1 -DHANDOVER -DRESTORE"
)

// TestConsensusModelHolds checks rules consensus-1, consensus-3, consensus-4, consensus-5, consensus-10, consensus-11,
// membership-6 and membership-7 in the model: no reachable state violates a property.
func TestConsensusModelHolds(t *testing.T) {
	needSpin(t)
	searches := []string{twoRounds + " -DHANDOVER -DRESTORE", withBoth}
	if level.AtLeast(level.Long) {
		searches = append(searches, threeRounds, "-DSLOTS=3 -DROUNDS=1 -DHANDOVER")
	}
	for _, bounds := range searches {
		t.Run(bounds, func(t *testing.T) {
			t.Parallel()
			if violated := searchConsensus(t, bounds, "-O1"); violated != "" {
				t.Errorf("the search found a violation of %s, want none", violated)
			}
		})
	}
}

// TestConsensusModelCatchesMutants checks that each of those rules is needed, and that the search would notice.
func TestConsensusModelCatchesMutants(t *testing.T) {
	level.Need(t, level.Long)
	needSpin(t)
	for _, mutant := range []struct{ name, bounds, violates string }{
		{"SMALL_QUORUM", twoRounds, "agreement"},
		{"NO_LOCK", twoRounds, "agreement"},
		{"STALE_UNLOCK", threeRounds, "agreement"},
		{"LATE_PRECOMMIT", twoRounds, "agreement"},
		{"SHOWN_VOTE_IGNORED", withRestore, "agreement"},
		{"RESTORED_VOTES", withRestore, "agreement"},
		{"ANY_ENTRY_RECOVERS", withRestore, "agreement"},
		{"RESTORED_NOT_CARRIED", withBoth, "agreement"},
		{"UNBOUND_VOTES", withHandover, "agreement"},
		{"FORMER_MEMBER_COUNTS", withHandover, "agreement"},
		{"OLD_COMMITTEE_GOES_ON", withHandover, "agreement"},
		{"LEAVER_STOPS_EARLY", withHandover, "progress"},
	} {
		t.Run(mutant.name, func(t *testing.T) {
			t.Parallel()
			// These searches are short, so an optimizing compiler would cost more than it saves.
			if got := searchConsensus(t, mutant.bounds+" -DMUTANT="+mutant.name, "-O0"); got != mutant.violates {
				t.Errorf("violated property = %q, want %q", got, mutant.violates)
			}
		})
	}
}

func TestConsensusModelHasTheQuorumOfTheCode(t *testing.T) {
	source, err := os.ReadFile("consensus.pml")
	if err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("#define QUORUM %d\n", protocols.Threshold(4)); !strings.Contains(string(source), want) {
		t.Errorf("consensus.pml does not contain %q", want)
	}
}

// searchConsensus searches consensus.pml, and returns the name of the first violated property, or "" if all of them
// hold.
func searchConsensus(t *testing.T, switches, optimization string) (violated string) {
	t.Helper()
	source, err := filepath.Abs("consensus.pml")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	command(t, dir, "spin", append(strings.Fields(switches), "-a", source)...)
	// Every step touches shared state, so partial-order reduction would gain nothing.
	command(t, dir, "cc", optimization, "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=4000", "-o", "pan", "pan.c")
	out := command(t, dir, "./pan", "-m1000", "-w22")
	states := statesLine.FindStringSubmatch(out)
	if states == nil || incomplete.MatchString(out) {
		t.Fatalf("the search was incomplete:\n%s", out)
	}
	t.Logf("%s states", states[1])
	if assertion := assertionLine.FindStringSubmatch(out); assertion != nil {
		return assertion[1]
	}
	if !strings.Contains(out, "errors: 0") {
		t.Fatalf("the search reported neither a violation nor success:\n%s", out)
	}
	return ""
}
