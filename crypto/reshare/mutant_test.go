//go:build !toygroup

package reshare

import (
	"testing"

	"github.com/frostfed/frostfed/internal/sim/mutant"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// Each mutant breaks a part of rule resharing-12, and the named test must fail with the given text. All of those tests
// run at the default level.
var mutants = []mutant.Case{
	{"Combine skips the proofs", "TestCombineNamesDealersWithInvalidProofs", "want an EncryptionError", "transcript.go",
		"s.verifyEncryptions(dealings)", "s.verifyEncryptions(nil)"},
	{"the challenge isn't checked", "TestCombineNamesDealersWithInvalidProofs", "want an EncryptionError", "absent.go",
		"hashCopies(label, &public) != challenge", "false"},
	{"any share can be proved", "TestAbsentDealingVectors", "a valid proof for the wrong share", "absent.go",
		"if !bytes.Equal(b.publicShares[a]", "if false && !bytes.Equal(b.publicShares[a]"},
	{"two proofs share their nonces", "TestNoNonceIsUsedTwice", "used twice", "absent.go",
		"seed[:], aux[:], label[:], u32(r)", "seed[:], label[:], u32(r)"},
	{"two copies share a nonce", "TestNoNonceIsUsedTwice", "used twice", "absent.go",
		"seed[:], aux[:], label[:], u32(r)", "seed[:], aux[:], label[:], u32(r/2)"},
	{"the nonces don't depend on the seed", "TestAbsentCeremonyVectors", "differs from the vector", "absent.go",
		"seed[:], aux[:], label[:], u32(r)", "aux[:], label[:], u32(r)"},
	{"the label omits the header", "TestCiphertextsCannotMoveToAnotherRecord", "no real member signed", "absent.go",
		"codec.Write(h.layout), session[:]", "session[:]"},
	{"the last copy isn't tried", "TestAbsentReceiverTriesEveryCopy", "good copy 29", "absent.go",
		"for _, c := range b.copies {\n\t\tkey :=", "for _, c := range b.copies[:closedCopies-1] {\n\t\tkey :="},
	{"the new share isn't checked", "TestAbsentRecordVectors", "don't match the bundles", "absent.go",
		"t.verifyShares(receiver, []scalar{sum})", "[]scalar{sum}, nil"},
	{"a minority can sign a record", "TestAbsentSessionVectors", "fewer than two-thirds", "absent.go",
		" || 3*present < 2*n", ""},
}

// TestMutants checks that each mutant still matches the code. At level long it also runs the tests against the mutants.
func TestMutants(t *testing.T) {
	for _, c := range mutants {
		patch := mutant.Patch{File: c.File, From: c.From, To: c.To}
		if _, err := mutant.Sources(".", []mutant.Mutant{{Name: c.Name, Patches: []mutant.Patch{patch}}}); err != nil {
			t.Error(err)
		}
	}
	if level.AtLeast(level.Long) {
		mutant.Try(t, "../..", "crypto/reshare", mutants)
	}
}
