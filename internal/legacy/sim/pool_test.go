//go:build legacy

package sim

import (
	"flag"
	"fmt"
	"testing"
	"time"
)

var poolSeeds = flag.Int("pools", 2, "how many seeds TestPools runs")

// TestPools runs worlds in which the federation pays the miners of a mining pool.
//
//	go test ./internal/legacy/sim -tags exponents -run '^TestPools$' -pools=1000 -start=1 -timeout=0 -v
func TestPools(t *testing.T) {
	campaign(t, *poolSeeds, time.Time{}, *twice, func(seed uint64) string { return fmt.Sprintf("Pool=%d,%s", 2+seed%4, *knobs) })
}
