package lint

import (
	"go/ast"
	"go/token"
	"maps"
	"slices"
	"testing"
)

// A half is the part of the code that a package belongs to. docs/development/architecture.md describes the two halves.
type half int

const (
	unclassified half = iota
	signingHalf
	fundsHalf
	bothHalves
)

// halves classifies every package. The longest directory that matches a package applies. Don't add a row for all of
// "internal", or new packages there would be classified without anyone deciding.
var halves = map[string]half{
	".":                  signingHalf,
	"bitcoin":            signingHalf,
	"crypto":             signingHalf,
	"internal/base":      signingHalf,
	"internal/cheat":     signingHalf,
	"internal/member":    signingHalf,
	"internal/modules":   signingHalf,
	"internal/server":    signingHalf,
	"p2p":                signingHalf,
	"protocols":          signingHalf,
	"internal/protocols": signingHalf,
	"internal/recovery":  signingHalf,
	"server":             signingHalf,

	"bitcoin/chain":  fundsHalf,
	"funds":          fundsHalf,
	"internal/funds": fundsHalf,
	"pool":           fundsHalf,

	"api":                 bothHalves,
	"cmd":                 bothHalves,
	"deploy":              bothHalves,
	"examples":            bothHalves,
	"frostfedtest":        bothHalves,
	"internal/rescue":     bothHalves,
	"internal/server/web": bothHalves, // embeds the wallet's views and the miners' page
	"internal/sim":        bothHalves,
	"internal/testutil":   bothHalves,
	"test":                bothHalves,
	"verify":              bothHalves,
}

// packagesIn returns the directories of the packages in a half, sorted.
func packagesIn(t *testing.T, h half) []string {
	dirs := make(map[string]bool)
	sources(t, func(dir string, _ *token.FileSet, _ *ast.File) {
		if lookUp(halves, dir) == h {
			dirs[dir] = true
		}
	})
	return slices.Sorted(maps.Keys(dirs))
}

func TestEveryPackageBelongsToAHalf(t *testing.T) {
	for _, dir := range packagesIn(t, unclassified) {
		t.Errorf("%s isn't classified; add it to the table in halves_test.go", dir)
	}
	for dir := range halves {
		if !exists(dir) {
			t.Errorf("the table of halves lists %s, which doesn't exist", dir)
		}
	}
}

// The signing half may import a package that serves both halves, such as api/v1, but only if that package doesn't
// import the funds half either. Tests are exempt.
func TestSigningNeverImportsFunds(t *testing.T) {
	signing := packagesIn(t, signingHalf)
	for _, dir := range []string{".", "server"} {
		if !slices.Contains(signing, dir) {
			t.Errorf("%s must be in the signing half", dir)
		}
	}

	for dir, chain := range reach(t, signing...) {
		if lookUp(halves, dir) == fundsHalf {
			t.Errorf("the signing half imports the funds half: %s", chain)
		}
	}

	const wallet = "internal/funds/modules/wallet"
	if reach(t, "frostfedtest")[wallet] == "" || lookUp(halves, wallet) != fundsHalf {
		t.Errorf("%s isn't found, or isn't in the funds half, so this test is broken", wallet)
	}
}

// Only funds/service connects the funds half to the server.
func TestFundsLinksNoServer(t *testing.T) {
	for dir, chain := range reach(t, "funds") {
		if isBelow(dir, []string{"api", "server", "internal/server"}) {
			t.Errorf("a program with funds links the server without asking for it: %s", chain)
		}
	}
}
