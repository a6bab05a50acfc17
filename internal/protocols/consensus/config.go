package consensus

import (
	"errors"

	"github.com/frostfed/frostfed/protocols"
)

// ErrConfig means that the arguments to [New] are incomplete or inconsistent.
var ErrConfig = errors.New("invalid configuration")

// Config describes a member and its committee.
type Config struct {
	Self    protocols.NodeID
	Members []protocols.NodeID // 1 to protocols.MaxMembers, including Self, in the same order everywhere
	Log     [32]byte           // committee ID; signed in every vote so it can't be replayed in another committee

	// Sign signs with the key that Verify uses for Self. Both take the full preimage rather than its hash.
	Sign   func(preimage []byte) ([SignatureSize]byte, error)
	Verify protocols.Verify

	Entries EntrySource

	// Estimate provides the round-trip times used to compute timeouts and skip slow leaders (spec consensus-6,
	// consensus-7). It may be nil.
	Estimate protocols.Estimator

	// Restored must be set if the operator restored an older database, which may be missing votes that this member
	// cast. The member will then abstain, even across restarts, until [Machine.Recovered] or [Machine.ForceVoting] is
	// called. If the caller starts a machine for a later committee before then, it must set Restored again
	// (spec consensus-11).
	Restored bool
}

// An EntrySource builds and validates entries for the open slot. Until it has applied all earlier entries, it returns
// nil from Propose and [NotYet] from Valid.
type EntrySource interface {
	// Propose returns the entry this member would propose (1 to MaxEntry bytes), or nil if there's nothing to decide.
	// It's also called on followers, to find out whether the leader is late. The machine retains the slice.
	Propose(now protocols.Time) []byte

	// Valid validates an entry. Its rules must give the same result on every member. Any result but [NotYet] must hold
	// for the rest of the slot, because the machine may not ask again.
	Valid(now protocols.Time, entry []byte) Validity

	// Split divides an entry into parts that members may receive outside of consensus, so that messages can omit them
	// (spec consensus-15). Parts must not be empty. An entry with more than MaxParts parts is sent in full.
	Split(entry []byte) [][]byte

	// Find returns the part with the given [HashPart] hash, or nil. The machine retains the slice. The caller should
	// also pass each part to [Machine.Supply] as it arrives.
	Find(hash [32]byte) []byte
}

// Validity is the result of [EntrySource.Valid].
type Validity int

const (
	Never      Validity = iota // the entry is invalid, and the leader is at fault
	NotYet                     // this member can't tell yet; the machine will ask again on every Tick
	Yes                        // the entry is valid
	OtherState                 // like Never, but the entry builds on a different state; see [Machine.Disagreeing]
)
