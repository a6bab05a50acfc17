package evidence

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/module"
)

const tagOffense = "frostfed/v1/evidence/offence"

// KindDoubleVotes is the [Verdict.Kind] for a member that cast conflicting votes in two log slots.
const KindDoubleVotes = consensus.FaultRepeatedDoubleVote

// ErrProof is wrapped by all errors from [Evidence.Verify].
var ErrProof = errors.New("invalid evidence")

// A Verdict identifies the culprit and offense proven by valid evidence.
type Verdict struct {
	// ID is a hash of the scope, culprit and kind. Members may hold different proofs of the same offense, and the
	// culprit may repeat it, but all such proofs within one committee, ceremony or session share an ID.
	ID module.Hash

	// Federation is the federation in which the offense took place. The caller must check that it's the expected one.
	Federation [32]byte

	Culprit module.MemberID

	// Kind is [KindBadDealing], [KindDoubleVotes] or the fault kind reported by package echo, dkg or sign.
	Kind string

	// Summary is a printable ASCII phrase meant to follow the culprit's name.
	Summary string
}

// Caveat returns a warning to read before acting on a verdict of the given kind, or "" if there isn't one.
func Caveat(kind string) string {
	if kind != KindDoubleVotes {
		return ""
	}
	return "honest members also vote twice after a rollback or forced voting, so the operators must decide " +
		"whether to remove this one; see docs/security/evidence.md"
}

func newVerdict(federation, scope module.Hash, culprit module.MemberID, kind, summary string) Verdict {
	id := module.Sum(tagOffense, codec.Write(func(c *codec.Codec) {
		c.Fixed(scope[:])
		codec.Bytes(c, 1, &culprit)
		codec.Bytes(c, 1, &kind)
	}))
	return Verdict{ID: id, Federation: federation, Culprit: culprit, Kind: kind, Summary: summary}
}

// Verify checks the evidence from scratch and is deterministic. Outside of tests, verify is [protocols.VerifyIdentity].
// Errors wrap [ErrProof].
func (e *Evidence) Verify(verify protocols.Verify) (Verdict, error) {
	var verdict Verdict
	var err error
	switch e.source {
	case sourceEcho:
		verdict, err = e.verifyEquivocation(verify)
	case sourceDKG:
		verdict, err = e.verifyKeyGeneration(verify)
	case sourceSign:
		verdict, err = e.verifyPartialSignature(verify)
	case sourceConsensus:
		verdict, err = e.verifyDoubleVotes(verify)
	case sourceReshare:
		verdict, err = e.verifyDealing(verify)
	default:
		err = errors.New("no proof included")
	}
	if err != nil {
		return Verdict{}, fmt.Errorf("%w: %w", ErrProof, err)
	}
	return verdict, nil
}

func (e *Evidence) verifyEquivocation(verify protocols.Verify) (Verdict, error) {
	found, err := echo.VerifyEquivocation(e.ceremony.ID(), e.proof, verify)
	if err != nil {
		return Verdict{}, err
	}
	offense := fmt.Sprintf("signed two different broadcasts on topic %+q", found.Topic)
	return e.ceremonyVerdict(found.Sender, echo.FaultEquivocation, offense), nil
}

var keyGenerationOffenses = map[string]string{
	dkg.FaultDealing:   "broadcast a malformed dealing",
	dkg.FaultShare:     "dealt a share that does not match its commitments",
	dkg.FaultComplaint: "made a false complaint",
	dkg.FaultSigned:    "both complained about the dealings and signed them",
}

func (e *Evidence) verifyKeyGeneration(verify protocols.Verify) (Verdict, error) {
	found, err := dkg.VerifyProof(e.ceremony.Participants, e.ceremony.BroadcastVerifier(verify), e.proof)
	if err != nil {
		return Verdict{}, err
	}
	return e.ceremonyVerdict(found.Culprit, found.Kind, keyGenerationOffenses[found.Kind]), nil
}

func (e *Evidence) ceremonyVerdict(culprit module.MemberID, kind, offense string) Verdict {
	summary := fmt.Sprintf("%s during key generation in ceremony %d", offense, e.ceremony.Number)
	return newVerdict(e.ceremony.Federation, e.ceremony.ID(), culprit, kind, summary)
}

func (e *Evidence) verifyPartialSignature(verify protocols.Verify) (Verdict, error) {
	found, err := sign.VerifyProof(e.committee.ID, e.proof, verify)
	if err != nil {
		return Verdict{}, err
	}
	offense := fmt.Sprintf("sent an invalid partial signature for item %d of request %x", found.Item, found.Request)
	return e.committeeVerdict(found.Culprit, sign.FaultBadPartial, offense)
}

func (e *Evidence) verifyDoubleVotes(verify protocols.Verify) (Verdict, error) {
	culprit, err := consensus.VerifyDoubleVotes(e.committee.ID, e.proof, verify)
	if err != nil {
		return Verdict{}, err
	}
	const offense = "signed conflicting votes in two log slots"
	return e.committeeVerdict(culprit, consensus.FaultRepeatedDoubleVote, offense)
}

func (e *Evidence) committeeVerdict(culprit module.MemberID, kind, offense string) (Verdict, error) {
	if !e.committee.Has(culprit) {
		return Verdict{}, errors.New("signer is not in the committee")
	}
	summary := fmt.Sprintf("%s as a member of committee %d", offense, e.committee.Number)
	return newVerdict(e.committee.Federation, e.committee.ID, culprit, kind, summary), nil
}
