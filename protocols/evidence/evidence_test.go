package evidence

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/testutil/judge"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/module"
)

var kinds = []string{
	echo.FaultEquivocation, dkg.FaultDealing, dkg.FaultShare, dkg.FaultComplaint, dkg.FaultSigned,
	sign.FaultBadPartial, consensus.FaultRepeatedDoubleVote, KindBadDealing,
}

func eachKind(t *testing.T, test func(t *testing.T, kind string, e *Evidence)) {
	all := allEvidence()
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			if all[kind] == nil {
				t.Fatal("the offense left no evidence, want some")
			}
			test(t, kind, all[kind])
		})
	}
}

// verifyBytes verifies evidence as an outsider would.
func verifyBytes(t *testing.T, b []byte) (verdict Verdict, err error) {
	e, err := Decode(b)
	if err == nil {
		verdict, err = e.Verify(protocols.VerifyIdentity)
	}
	setup := recording.Setup{Name: "evidence"}
	judge.Record(t, setup, b, err, verdict.ID[:], verdict.Federation, verdict.Culprit, verdict.Kind)
	return verdict, err
}

func mustProveNothing(t *testing.T, what string, e *Evidence) {
	t.Helper()
	if verdict, err := verifyBytes(t, e.Bytes()); !errors.Is(err, ErrProof) {
		t.Errorf("Verify with %s = %+v, %v, want ErrProof", what, verdict, err)
	}
}

// TestEveryOffenseConvictsFromTheFileAlone checks rule resharing-11 of docs/spec/resharing.md, and the same for every
// other kind of evidence.
func TestEveryOffenseConvictsFromTheFileAlone(t *testing.T) {
	seen := make(map[module.Hash]bool)
	eachKind(t, func(t *testing.T, kind string, e *Evidence) {
		verdict, err := verifyBytes(t, must.Get(Parse(e.PEM())).Bytes())
		must.Succeed(t, "Verify", err)
		if verdict.Culprit != ids[culprit] || verdict.Kind != kind || verdict.Federation != federation {
			t.Fatalf("Verify = %+v, want a verdict against member %d in this federation", verdict, culprit)
		}
		if direct := must.Get(e.Verify(protocols.VerifyIdentity)); direct != verdict {
			t.Errorf("verdict before encoding = %+v, want %+v", direct, verdict)
		}

		if seen[verdict.ID] {
			t.Errorf("ID %v is shared with another kind, want a unique one", verdict.ID)
		}
		seen[verdict.ID] = true
		t.Logf("%d bytes: the culprit %s", len(e.Bytes()), verdict.Summary)
	})
}

// TestChangedEvidenceProvesNothing shows that every byte of the evidence is covered by a signature or a proof.
func TestChangedEvidenceProvesNothing(t *testing.T) {
	eachKind(t, func(t *testing.T, _ string, e *Evidence) {
		original := e.Bytes()
		for i := 0; i < len(original); i += level.Pick(5, 1, 1) {
			changed := bytes.Clone(original)
			changed[i] ^= 1 << (i % 8)
			if verdict, err := verifyBytes(t, changed); err == nil {
				t.Fatalf("Verify with a change of byte %d of %d = %+v, want an error", i, len(original), verdict)
			}
		}

		for _, changed := range [][]byte{original[:len(original)-1], append(original, 0)} {
			if verdict, err := verifyBytes(t, changed); err == nil {
				t.Errorf("Verify of %d instead of %d bytes = %+v, want an error", len(changed), len(original), verdict)
			}
		}
	})
}

// TestInventedScopeProvesNothing moves genuine proofs into well-formed scopes that the culprit never signed.
func TestInventedScopeProvesNothing(t *testing.T) {
	all := allEvidence()
	changes := map[string]func(*Ceremony){
		"another federation": func(c *Ceremony) { c.Federation[0]++ },
		"another number":     func(c *Ceremony) { c.Number++ },
		"a missing member":   func(c *Ceremony) { c.Participants = c.Participants[:3] },
		"members in reverse": func(c *Ceremony) { slices.Reverse(c.Participants) },
		"a negated host key": func(c *Ceremony) { c.Participants[victim].HostKey[0] ^= 1 },
		"an honest scapegoat": func(c *Ceremony) {
			c.Participants[0].ID, c.Participants[culprit].ID = ids[culprit], ids[0]
		},
	}

	for name, change := range changes {
		invented := ceremony
		invented.Participants = slices.Clone(ceremony.Participants)
		change(&invented)
		inventedIDs := xslices.Map(invented.Participants, func(p Participant) module.MemberID { return p.ID })
		// The true committee's number is two below the ceremony's.
		inventedCommittee := module.NewCommittee(invented.Federation, uint32(invented.Number-2), inventedIDs)

		for kind, e := range all {
			e.ceremony = invented
			e.committee = inventedCommittee
			isCommittee := e.source == sourceSign || e.source == sourceConsensus
			if e.source == sourceReshare || (isCommittee && inventedCommittee.ID == committee.ID) {
				continue // the change doesn't affect this scope
			}
			mustProveNothing(t, name+" for "+kind, e)
		}
	}
}

// TestHonestDealerCannotBeFramed checks rule resharing-11 against an accuser that owns the receivers' host keys, and
// may invent the session, the dealer's index and the dealer's name.
func TestHonestDealerCannotBeFramed(t *testing.T) {
	honest, bad := newResharing(true), newResharing(false)
	complaint := bad.complaint()
	dealer := ids[culprit]

	// Both dealings have the same nonce, so the proof in the complaint is valid for the honest dealing too.
	mustProveNothing(t, "good shares", FromDealing(honest.session, dealer, honest.dealing, honest.sig, complaint))
	mustProveNothing(t, "an unsigned dealing", FromDealing(honest.session, dealer, bad.dealing, honest.sig, complaint))
	mustProveNothing(t, "a scapegoat", FromDealing(bad.session, ids[0], bad.dealing, bad.sig, complaint))

	otherIndex := bytes.Clone(complaint)
	otherIndex[7]++ // the last byte of the dealer's index
	mustProveNothing(t, "another index", FromDealing(honest.session, dealer, honest.dealing, honest.sig, otherIndex))

	// Against another public share, every share of the honest dealing would look bad.
	slices.Reverse(honest.params.Keys[0].PublicShares)
	invented := must.Get(reshare.NewSession(honest.params))
	mustProveNothing(t, "invented public shares", FromDealing(invented, dealer, honest.dealing, honest.sig, complaint))
}

func TestDoubleVotesNeedTwoSlotsAndAMember(t *testing.T) {
	e, _ := FromCommittee(committee, doubleVotes(members[culprit], committee, 3, 3))
	mustProveNothing(t, "one slot", e)

	others := module.NewCommittee(federation, 6, ids[2:])
	e, _ = FromCommittee(others, doubleVotes(members[culprit], others, 3, 4))
	mustProveNothing(t, "a signer outside the committee", e)
}

func TestProofsOfOneOffenseHaveOneID(t *testing.T) {
	id := func(signer int, scope module.Committee, slots ...uint64) module.Hash {
		e, _ := FromCommittee(scope, doubleVotes(members[signer], scope, slots...))
		return must.Get(verifyBytes(t, e.Bytes())).ID
	}

	first := id(culprit, committee, 3, 4)
	if again := id(culprit, committee, 8, 9); again != first {
		t.Errorf("ID of a second proof = %v, want %v", again, first)
	}
	if id(0, committee, 3, 4) == first {
		t.Errorf("another culprit has the same ID %v, want a different one", first)
	}
	if id(culprit, module.NewCommittee(federation, 6, ids), 3, 4) == first {
		t.Errorf("another committee has the same ID %v, want a different one", first)
	}
}

func TestSuspicionIsNoEvidence(t *testing.T) {
	faults := []protocols.Fault{
		{Kind: dkg.FaultComplaint},
		{Kind: sign.FaultBadPartial},
		{Kind: consensus.FaultDoubleVote, Proof: []byte{1}},
	}

	for _, fault := range faults {
		_, inCeremony := FromCeremony(ceremony, fault)
		_, inCommittee := FromCommittee(committee, fault)
		if inCeremony || inCommittee {
			t.Errorf("%+v became evidence, want none", fault)
		}
	}
	mustProveNothing(t, "an empty proof", &Evidence{source: sourceConsensus, committee: committee})
}

func TestSummaryHasNoBytesOfTheCulprit(t *testing.T) {
	e, _ := FromCeremony(ceremony, equivocation("\x1b[2J\nguilty: älice"))
	summary := must.Get(verifyBytes(t, e.Bytes())).Summary
	if strings.ContainsFunc(summary, func(r rune) bool { return r < ' ' || r > '~' }) {
		t.Errorf("summary = %q, want printable ASCII", summary)
	}
}

func TestParseTakesExactlyOneBlock(t *testing.T) {
	e, _ := FromCeremony(ceremony, equivocation("topic"))
	file := string(e.PEM())
	mailed := "See below.\r\n" + strings.ReplaceAll(file, "\n", "\r\n") + "\r\n"
	if got, err := Parse([]byte(mailed)); err != nil || !bytes.Equal(got.Bytes(), e.Bytes()) {
		t.Errorf("Parse of a mailed file = %v, want the same evidence", err)
	}

	malformed := map[string]string{
		"nothing":      "",
		"two blocks":   file + file,
		"a header":     strings.Replace(file, "-\n", "-\nCulprit: alice\n\n", 1),
		"another type": strings.ReplaceAll(file, "EVIDENCE", "CHARTER"),
		"a huge file":  file + strings.Repeat("\n", MaxFileSize),
	}

	for name, text := range malformed {
		if _, err := Parse([]byte(text)); !errors.Is(err, ErrMalformed) {
			t.Errorf("Parse of %s = %v, want ErrMalformed", name, err)
		}
	}

	if _, err := Decode(append(e.Bytes(), make([]byte, MaxSize)...)); !errors.Is(err, ErrMalformed) {
		t.Errorf("Decode of more than MaxSize = %v, want ErrMalformed", err)
	}
}

// FuzzEvidence checks that the encoding is canonical, and that no input convicts anyone but the culprit.
func FuzzEvidence(f *testing.F) {
	all := allEvidence()
	for _, kind := range kinds {
		f.Add(all[kind].Bytes())
	}
	f.Add(all[KindBadDealing].PEM())

	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := Decode(b)
		if err == nil && !bytes.Equal(e.Bytes(), b) {
			t.Fatalf("evidence encodes as %x, want %x", e.Bytes(), b)
		}
		if err != nil {
			if e, err = Parse(b); err != nil {
				return
			}
		}

		verdict, err := e.Verify(protocols.VerifyIdentity)
		if err == nil && (verdict.Culprit != ids[culprit] || verdict.Federation != federation) {
			t.Fatalf("verdict = %+v, want an error or the true culprit", verdict)
		}
		// A faulty member can sign anything, so the code behind the signature checks must not panic either.
		_, _ = e.Verify(func(protocols.NodeID, []byte, []byte) bool { return true })
	})
}
