package consensus

import "github.com/frostfed/frostfed/protocols"

// Effects holds the actions that result from one input. Work is always empty.
type Effects = protocols.Effects[Event]

// An Event is [Decided], [Ahead], [MissingVote] or [Forked].
type Event interface{ event() }

// Decided reports the entry decided for the open slot. The caller must store Proof in the same batch as the other
// records in these effects. The record may be deferred, since peers will resend a lost decision. The caller must not
// modify the slices.
type Decided struct {
	Slot  uint64
	Entry []byte
	Proof []byte // the entry with its certificate; see [VerifyProof]
}

// Ahead reports that Peer claims its open slot is Slot, which is at least two ahead of ours. The claim isn't verified.
// The caller should fetch the missing proofs and pass them to [Machine.Learn]. The machine closes a one-slot gap on its
// own.
type Ahead struct {
	Peer protocols.NodeID
	Slot uint64
}

// MissingVote reports that a peer has a vote signed by this member that isn't in this member's records.
//
// If Copied is false, the database is probably an older copy, and the member abstains until Slot is decided. If Copied
// is true, a second process is running with the same identity, and the member abstains until it's started with
// [Config].Restored or [Machine.ForceVoting] is called.
type MissingVote struct {
	Slot   uint64 // slot of the missing vote
	Copied bool

	// Restored is true if the member is still recovering from a restore, when missing votes are expected
	// (spec consensus-11).
	Restored bool

	// Forced is true if the member was forced to vote in this committee. In that case the log may have lost a branch,
	// and a faulty peer could present the member's votes from that branch at any time.
	Forced bool
}

// ProvesRollback reports whether the vote shows that the database was rolled back without the operator declaring a
// restore (spec consensus-10).
func (e MissingVote) ProvesRollback() bool { return !e.Copied && !e.Restored && !e.Forced }

// Forked reports that two different entries were decided for Slot, which means that more than f members are faulty or
// contradicted votes they had forgotten. The member will never vote in this committee again.
type Forked struct{ Slot uint64 }

func (Decided) event()     {}
func (Ahead) event()       {}
func (MissingVote) event() {}
func (Forked) event()      {}

// Fault kinds reported by a Machine. Only FaultRepeatedDoubleVote comes with a proof.
const (
	FaultNotMember          = "not_member"          // message from a peer outside the committee
	FaultMalformed          = "malformed_message"   // undecodable or inconsistent message
	FaultBadSignature       = "bad_signature"       // vote with an invalid signature
	FaultBadCertificate     = "bad_certificate"     // certificate that wasn't signed by a quorum
	FaultNotLeader          = "not_leader"          // proposal in another member's round
	FaultInvalidEntry       = "invalid_entry"       // proposal rejected by EntrySource.Valid
	FaultDoubleVote         = "two_votes_one_round" // double vote in one slot, possibly an operator error
	FaultRepeatedDoubleVote = "double_votes"        // double votes in two slots; see VerifyDoubleVotes
)
