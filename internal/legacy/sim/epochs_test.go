//go:build legacy

package sim

import (
	"flag"
	"testing"
	"time"
)

var epochSeeds = flag.Int("epochs", 1, "how many seeds TestEpochs runs")

// TestEpochs runs worlds whose members change, with liars among them. With the build tag
// exponents it takes a third of the time.
//
//	go test ./internal/legacy/sim -tags exponents -run '^TestEpochs$' -epochs=1000 -start=1 -timeout=0 -v
func TestEpochs(t *testing.T) {
	campaign(t, *epochSeeds, time.Time{}, *twice, func(uint64) string { return "Epochs=true," + *knobs })
}
