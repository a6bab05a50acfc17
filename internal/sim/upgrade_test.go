package sim

import (
	"slices"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// ciSeeds is the number of seeds that .ci/run plays with mock cryptography.
const ciSeeds = 4

// coverage maps each seed that has been played with funds to the modules that upgraded with work open, and the
// situations that it reached.
var coverage sync.Map

// TestFixedSeedsUpgradeBusyModules fails if a change to the scenarios leaves CI without an upgrade of some module
// during its own ceremonies or payments, or without one of the common situations that the checks need. It only plays
// the seeds that TestRandomWorldsWithFunds hasn't.
func TestFixedSeedsUpgradeBusyModules(t *testing.T) {
	needMockCrypto(t)
	missing := []string{
		keys.Name, treasury.Name, poolstate.Name, bonds.Name,
		reachedBatch, reachedTwins, reachedFinalReceipt, reachedUpgradedReceipt, reachedReplacedAddress,
		reachedRenewal, reachedSeveralRewards, reachedTightened, reachedLoosened, reachedProofInSweep,
	}

	for seed := uint64(1); seed <= ciSeeds; seed++ {
		if _, isPlayed := coverage.Load(seed); !isPlayed {
			playFundsSeed(t, seed)
		}
		covered, _ := coverage.Load(seed)
		missing = filter(missing, func(name string) bool { return !slices.Contains(covered.([]string), name) })
	}

	if len(missing) > 0 {
		t.Errorf("no fixed seed covers %q", missing)
	}
}

// checkUpgrades checks that a finished run has reached the newest version of every module. It logs the upgrades, and
// returns the modules that had work open at the time.
func checkUpgrades(t *testing.T, w *World) []string {
	t.Helper()
	newest := map[string]uint32{}
	versioned := []module.Module{new(keys.Module), new(treasury.Module), new(poolstate.Module), new(bonds.Module)}
	for _, m := range versioned {
		newest[m.Name()] = module.NewestVersion(m)
	}

	var busy []string
	for _, r := range w.rollouts {
		newest[r.name] = r.newest
		t.Logf("upgraded %s from %d to %d, with work open: %t", r.name, r.first, r.newest, r.wasBusy)
		if r.wasBusy {
			busy = append(busy, r.name)
		}
	}

	for name, want := range newest {
		if got, isListed := w.ledger.versions[name]; isListed && got != want {
			t.Errorf("%s ended at version %d, want %d", name, got, want)
		}
	}
	return busy
}

func (w *World) hasUpgradedBoard() bool { return w.ledger.versions[boardName] == w.release }
