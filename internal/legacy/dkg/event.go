package dkg

import (
	"fmt"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/protocols"
)

// Event is a decision of the machine: Broadcast, Progress, KeyActive, SuiteKeyActive, Accused or Failed.
type Event interface{ event() }

// Broadcast asks for reliable broadcast of Payload under Topic. After a restart
// it may be asked for again, always with the same bytes.
type Broadcast struct {
	Topic   string
	Payload []byte
}

// Progress reports the phase of a session and the members it waits for.
type Progress struct {
	CeremonyID [32]byte
	Phase      Phase
	Have, Need int                // what the phase collects, one per member
	Waiting    []protocols.NodeID // members it still needs, in order of the members
}

// Generated says which key was made, and for whom.
type Generated struct {
	SessionID  SessionID
	CeremonyID [32]byte
	Attempt    uint32
	Label      string

	// Participants are the members that have a share, in the order of the members: the i-th is
	// participant i of the key, which is signer i of BIP 445.
	Participants []protocols.NodeID
}

// KeyActive reports that the key may be used: each participant has signed that it has its share. It is emitted again after
// every restart, since the secret share is never stored. The receiver owns and wipes it.
type KeyActive struct {
	Generated
	chilldkg.Output
}

// SuiteKeyActive is KeyActive for a key outside Bitcoin.
type SuiteKeyActive struct {
	Generated
	rfc9591.Output
}

// Accused lists the members that this one would exclude from a ceremony. Guilty are those that it
// convicted, as all honest members do. Silent are those that sent nothing for the whole
// time-out. When enough members accuse the same one, all call Exclude. Each event replaces the one
// before about the same ceremony.
type Accused struct {
	CeremonyID     [32]byte
	Guilty, Silent []protocols.NodeID
}

// Failed reports that a ceremony ended without a key. It is emitted again after a restart, and when more culprits are
// found. If a late signature completes an attempt after all, the key is active all the same.
type Failed struct {
	CeremonyID [32]byte
	Reason     Reason
	// Culprits are members named by a verdict. With ReasonTooFew they are those that were excluded last, perhaps for
	// silence, which proves nothing.
	Culprits []protocols.NodeID
}

func (Broadcast) event()      {}
func (Progress) event()       {}
func (KeyActive) event()      {}
func (SuiteKeyActive) event() {}
func (Accused) event()        {}
func (Failed) event()         {}

// Phase is the progress of a session.
type Phase uint8

// The phases of a session, in order.
const (
	PhaseSharing    Phase = 1 // collecting first messages
	PhaseChecking   Phase = 2 // all here, being checked
	PhaseCertifying Phase = 3 // signed; collecting the signatures of the others
	PhaseComplete   Phase = 4 // all have signed: the key may be used
	PhaseFailed     Phase = 5 // will not be continued
)

// String returns the phase as one word.
func (p Phase) String() string {
	if p < PhaseSharing || p > PhaseFailed {
		return fmt.Sprintf("unknown (%d)", uint8(p))
	}
	return [...]string{"sharing", "checking", "certifying", "complete", "failed"}[p-1]
}

// Reason is why a ceremony failed, in words.
type Reason string

// The reasons for which ceremonies fail.
const (
	ReasonInvalid  Reason = "invalid ceremony"        // refused: its parameters are out of range
	ReasonFaulty   Reason = "members broke the rules" // and nobody may be excluded
	ReasonExcluded Reason = "excluded"                // this member was
	ReasonTooFew   Reason = "too few members left"    // fewer than the ceremony allows
)

// Kinds of faults this package reports.
const (
	FaultFirstMessage = "bad_first_message"     // convicted by every honest member alike
	FaultShare        = "bad_share"             // proved by a complaint, to every honest member alike
	FaultComplaint    = "false_complaint"       // likewise
	FaultSigned       = "complained_and_signed" // complained about a session, and signed for it
	FaultSignature    = "bad_certificate_sig"   // wrong signature on what the session agreed on
)
