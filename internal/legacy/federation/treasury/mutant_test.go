//go:build legacy

package treasury

import (
	"flag"
	"testing"

	"github.com/frostfed/frostfed/test/mutant"
)

var long = flag.Bool("full", false, "run TestMutants")

// The tests are tested: each mutant breaks a rule, and a test must notice. Package sim has those that whole members notice soon.
var mutants = []mutant.Case{
	{"the next epoch pays with coins that do not need its transition", "TestPaymentsNeedTheTransition", "1 attempts", "view.go",
		"return v.anchor >= final || ", "return v.anchor >= final || v.anchor > 0 || "},
	{"no payment keeps its coins", "TestCheapTransaction", "the coin is free at height", "view.go",
		"return keeper != debt }", "return keeper != debt && v.anchor == 0 }"},
}

func TestMutants(t *testing.T) {
	if !*long {
		t.Skip("builds this package again; -full runs it")
	}
	mutant.Try(t, "../../../..", "internal/legacy/federation/treasury", mutants)
}
