package sim

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

// forCostlySeeds plays a tenth of the worlds that -seeds asks for, and at least one.
func forCostlySeeds(t *testing.T, play func(t *testing.T, seed uint64)) {
	needMockCrypto(t)
	for i := range max(1, *seeds/10) {
		t.Run(fmt.Sprint(*start+i), func(t *testing.T) {
			t.Parallel()
			play(t, *start+i)
		})
	}
}

func randomBondedConfig(seed uint64) Config {
	cfg := RandomFundsConfig(seed)
	cfg.Trace = *trace
	cfg.Funds.Bonds = true
	cfg.Funds.Pool = false
	return cfg
}

func newFundsScenario(t *testing.T, cfg Config) *fundsScenario {
	return &fundsScenario{scenario: &scenario{World: New(t, cfg)}}
}

// finish checks that the federation still pays, and that everyone gets their bond back once all members have stopped.
func (s *fundsScenario) finish() {
	s.pay()
	s.Settle()
	s.Mine(chainstate.FinalDepth)
	s.Run(3 * blockInterval)
	s.StopForever()
}

func isOutsider(n *Node) bool { return !n.IsMember() }
