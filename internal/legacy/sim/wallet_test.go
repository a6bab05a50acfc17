//go:build legacy

package sim

import (
	"flag"
	"testing"
	"time"
)

var walletSeeds = flag.Int("wallets", 2, "how many seeds TestWallets runs")

// TestWallets runs worlds in which an operator also pays by PSBT, and replaces that several times.
//
//	go test ./internal/legacy/sim -tags exponents -run '^TestWallets$' -wallets=1000 -start=1 -timeout=0 -v
func TestWallets(t *testing.T) {
	campaign(t, *walletSeeds, time.Time{}, *twice, func(uint64) string { return "Small=true,Versions=6,Pool=0," + *knobs })
}
