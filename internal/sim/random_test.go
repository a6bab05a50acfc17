package sim

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

var (
	seeds = flag.Uint64("seeds", 1, "number of random worlds")
	start = flag.Uint64("start", 1, "seed of the first random world")
)

func TestRandomWorlds(t *testing.T) {
	for seed := *start; seed < *start+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			cfg := RandomConfig(seed)
			cfg.Trace = *trace
			w := Play(t, cfg)
			t.Logf("%d founders, line: %v, %d Mbit/s, %d committees, %d entries, %d frames, %v",
				cfg.Founders, cfg.Line, cfg.Uplink/Mbit, w.Committee().Number, w.Entries(), w.Frames, duration(w.Now()))
			t.Logf("stopped leavers: %v", w.stoppedLeavers)
			checkUpgrades(t, w)
		})
	}
}

func TestRandomWorldsWithOutages(t *testing.T) {
	needMockCrypto(t)
	for seed := *start; seed < *start+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			cfg := RandomOutageConfig(seed)
			cfg.Trace = *trace
			w := PlayOutages(t, cfg)
			t.Logf("%d founders, %d committees, the last with %d colluders of %d, release %d, %d entries, %v",
				cfg.Founders, w.Committee().Number, len(colluders(w.Members())), len(w.Members()),
				w.release, w.Entries(), duration(w.Now()))

			for _, n := range w.Nodes {
				n.clockError = 0 // The simulator does not compare clocks, so it corrects them without advice.
			}
			// The advice must be safe while the attack continues, and must work once it's over.
			a := advise(w)
			a.followAdvice(maxLooks / 3)
			t.Logf("advice during the attack: %v", a.steps)

			for _, n := range colluders(w.Nodes) {
				w.Corrupt(n)
			}
			hasRecovered := a.recoverFederation()
			t.Logf("recovered: %t, after the advice %v", hasRecovered, a.steps)

			w.restartStream()
			if hasRecovered {
				wantSignature(t, w.Author(), "k")
				w.Until("the upgrade takes effect", 2*logLimit, w.hasUpgradedBoard)
				w.checkBareQuorum()
			}
			if cfg.Funds != nil {
				if hasRecovered {
					w.payDebts()
				}
				t.Logf("%+v, %d blocks, %d payments", *cfg.Funds, w.Market().Height(), len(w.economy.audit.payments))
				w.StopForever()
			}
		})
	}
}

func TestRandomWorldsWithFunds(t *testing.T) {
	level.Need(t, level.CI)
	t.Cleanup(func() { logCoverage(t) })
	for seed := *start; seed < *start+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			playFundsSeed(t, seed)
		})
	}
}

// logCoverage logs how many of the worlds with funds that passed have reached each situation.
func logCoverage(t *testing.T) {
	worlds := make(map[string]int)
	for seed := *start; seed < *start+*seeds; seed++ {
		if covered, hasPassed := coverage.Load(seed); hasPassed {
			for _, situation := range covered.([]string) {
				worlds[situation]++
			}
		}
	}
	for _, situation := range slices.Sorted(maps.Keys(worlds)) {
		t.Logf("coverage: %d of %d worlds: %s", worlds[situation], *seeds, situation)
	}
}

func playFundsSeed(t *testing.T, seed uint64) {
	t.Helper()
	cfg := RandomFundsConfig(seed)
	cfg.Trace = *trace
	episodes := 2 * scenarioLength
	if seed == 1 { // the only one that CI plays on the real curve
		episodes = 4
		cfg.Funds.Bonds = true
		cfg.Funds.Pool = true
	}

	w := PlayFunds(t, cfg, episodes)
	t.Logf("%d founders, line: %v, %+v, %d committees, %d entries, %d blocks, %d payments with %d attempts, %v",
		cfg.Founders, cfg.Line, *cfg.Funds, w.Committee().Number, w.Entries(), w.Market().Height(),
		len(w.economy.audit.payments), len(w.economy.audit.attempts), duration(w.Now()))
	reached := w.economy.clients.reached
	t.Logf("reached %v", reached)
	coverage.Store(seed, slices.AppendSeq(checkUpgrades(t, w), maps.Keys(reached)))
}

// needMockCrypto marks a ci-level test that only runs at that level with the exponents tag. Repeating it on the real
// curve would cost several times as much.
func needMockCrypto(t *testing.T) {
	t.Helper()
	level.Need(t, level.CI)
	if hasRealCurve && !level.AtLeast(level.Long) {
		level.Skip(t, "-tags exponents, or "+level.Long.Env())
	}
}
