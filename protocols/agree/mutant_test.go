package agree

import (
	"testing"

	"github.com/frostfed/frostfed/test/mutant"
)

// The tests are tested: each mutant breaks a rule, and a test must notice.
var mutants = []mutant.Case{
	{"members forget what they precommitted", "TestLock", "another member", "round.go",
		"lock := m.own().last(kindPrecommit)", "lock := new(cast)"},
	{"members precommit after their wish", "TestDevil", "decided in round", "round.go",
		"if own.wish > m.round {", "if own.wish > m.round && m.precommit(e) {\n\t\treturn true\n\t}\n\tif own.wish > m.round {"},
	{"a quorum is one less", "TestHistories", "another member", "machine.go",
		"	for i := range m.seats {", "	m.quorum = max(1, m.quorum-1)\n	for i := range m.seats {"},
	{"own votes on disk do not count", "TestOwnVotes", "votes twice", "restore.go",
		"	own := m.own()\n	if lock", "	own := m.own()\n	*own = seat{}\n	if lock"},
	{"votes that the disk lacks are ignored", "TestForgotten", "another member", "doubt.go",
		"if m.knows(&v) ||", "if true ||"},
	{"wishes are not repeated", "TestLaterRound", "8 of 9 commands", "round.go",
		"w.round < m.own().wish &&", "w.round < 0 &&"},
	{"only new wishes are answered", "TestLaterRoundAndOlderDisk", "8 of 9 commands", "round.go",
		"(news || p.anew)", "news"},
	{"who wished hears of no decision", "TestEarlyWish", "3 of 4 commands", "round.go",
		"if waits && i != m.self {", "if waits && i < 0 {"},
	{"who did not vote hears of no decision", "TestWithoutWork", "0 of 1 commands", "round.go",
		"p.slot < m.slot && (", "p.slot < 0 && ("},
}

func TestMutants(t *testing.T) {
	if testing.Short() {
		t.Skip("builds this package again")
	}
	mutant.Try(t, "../..", "protocols/agree", mutants)
}
