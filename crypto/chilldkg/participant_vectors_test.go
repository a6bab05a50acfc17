//go:build !toygroup

package chilldkg

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/vectortest"
)

func TestParticipantStep1Vectors(t *testing.T) {
	const file = "chilldkg/participant_step1_vectors.json"
	type testCase struct {
		vectorCase
		Hostseckey, Random hexBytes
		Params             vectorParams
		ExpectedPmsg1      hexBytes
	}
	var v struct {
		TestGroups []struct{ ValidTestCases, ErrorTestCases []testCase }
	}
	vectortest.Load(t, file, "190d898fc542b65c3c1e5104dab51437613e66e893be781ff72c2bafdf392ea5", &v)

	ran := 0
	for _, g := range v.TestGroups {
		for _, c := range join(g.ValidTestCases, g.ErrorTestCases) {
			ran++
			t.Run(c.name(), func(t *testing.T) {
				var pmsg1 []byte
				params, err := c.Params.parse()
				if err == nil {
					_, pmsg1, err = ParticipantStep1(c.Hostseckey, params, c.Random)
				}
				if c.ExpectedPmsg1 == nil {
					c.ExpectedError.check(t, err)
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				equal(t, "pmsg1", pmsg1, c.ExpectedPmsg1)
			})
		}
	}
	vectortest.Count(t, file, ran, 18)
}

// vectorParticipant is the setup of the later participant steps.
type vectorParticipant struct {
	Params                      vectorParams
	Hostseckey, Random, AuxRand hexBytes
	Pmsg1                       hexBytes
}

func (p vectorParticipant) step1(t *testing.T) *ParticipantState1 {
	t.Helper()
	state, pmsg1, err := ParticipantStep1(p.Hostseckey, p.Params.must(t), p.Random)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "pmsg1", pmsg1, p.Pmsg1)
	return state
}

func TestParticipantStep2Vectors(t *testing.T) {
	const file = "chilldkg/participant_step2_vectors.json"
	type testCase struct {
		vectorCase
		Hostseckey, AuxRand  hexBytes // override the group's
		Cmsg1, ExpectedPmsg2 hexBytes
	}
	var v struct {
		TestGroups []struct {
			vectorParticipant
			ValidTestCases, ErrorTestCases []testCase
		}
	}
	vectortest.Load(t, file, "3b9268c351ad6f53258bbac502c461c39bc8a3283daf23dd9cec589a49079340", &v)

	ran := 0
	for _, g := range v.TestGroups {
		state := g.step1(t)
		for _, c := range join(g.ValidTestCases, g.ErrorTestCases) {
			ran++
			t.Run(c.name(), func(t *testing.T) {
				hostseckey, auxRand := g.Hostseckey, g.AuxRand
				if c.Hostseckey != nil {
					hostseckey = c.Hostseckey
				}
				if c.AuxRand != nil {
					auxRand = c.AuxRand
				}

				_, pmsg2, err := ParticipantStep2(hostseckey, state, c.Cmsg1, auxRand)
				if c.ExpectedPmsg2 == nil {
					c.ExpectedError.check(t, err)
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				equal(t, "pmsg2", pmsg2, c.ExpectedPmsg2)
			})
		}
	}
	vectortest.Count(t, file, ran, 26)
}

func TestParticipantFinalizeVectors(t *testing.T) {
	const file = "chilldkg/participant_finalize_vectors.json"
	type testCase struct {
		vectorCase
		Cmsg2          hexBytes
		ExpectedOutput *struct {
			DkgOutput    vectorOutput
			RecoveryData hexBytes
		}
	}
	var v struct {
		TestGroups []struct {
			vectorParticipant
			Cmsg1, Pmsg2                   hexBytes
			ValidTestCases, ErrorTestCases []testCase
		}
	}
	vectortest.Load(t, file, "3beb39aa234072dc6c4fb401943737efca3e9dfab14d0725dee372a069385910", &v)

	ran := 0
	for _, g := range v.TestGroups {
		state, pmsg2, err := ParticipantStep2(g.Hostseckey, g.step1(t), g.Cmsg1, g.AuxRand)
		if err != nil {
			t.Fatal(err)
		}
		equal(t, "pmsg2", pmsg2, g.Pmsg2)

		for _, c := range join(g.ValidTestCases, g.ErrorTestCases) {
			ran++
			t.Run(c.name(), func(t *testing.T) {
				out, recovery, err := ParticipantFinalize(state, c.Cmsg2)
				if c.ExpectedOutput == nil {
					c.ExpectedError.check(t, err)
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				c.ExpectedOutput.DkgOutput.check(t, out, g.Params.T)
				equal(t, "recovery data", recovery, c.ExpectedOutput.RecoveryData)
			})
		}
	}
	vectortest.Count(t, file, ran, 8)
}

func TestParticipantInvestigateVectors(t *testing.T) {
	const file = "chilldkg/participant_investigate_vectors.json"
	var v struct {
		TestGroups []struct {
			vectorParticipant
			Cmsg1Pool      []hexBytes
			ErrorTestCases []struct {
				vectorCase
				Cmsg1Index int
				CinvMsg    hexBytes
			}
		}
	}
	vectortest.Load(t, file, "243a4f0cbae812499941f849f0af0869c7a007bdce14c8ec84fddc498dd8f766", &v)
	ran := 0
	for _, g := range v.TestGroups {
		state := g.step1(t)
		for _, c := range g.ErrorTestCases {
			ran++
			t.Run(c.name(), func(t *testing.T) {
				_, _, err := ParticipantStep2(g.Hostseckey, state, g.Cmsg1Pool[c.Cmsg1Index], g.AuxRand)
				var unknown *UnknownFaultyParticipantOrCoordinatorError
				if !errors.As(err, &unknown) {
					t.Fatalf("step 2: error %v, want a fault of an unknown party", err)
				}
				c.ExpectedError.check(t, ParticipantInvestigate(unknown, c.CinvMsg))
			})
		}
	}
	vectortest.Count(t, file, ran, 12)
}
