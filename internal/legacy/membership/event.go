package membership

import (
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// Event is a decision of the machine. Each may come again after a restart.
type Event interface{ event() }

// Watch replaces the outpoints to watch. The caller soon calls Tip with the state of all of them.
type Watch struct{ OutPoints []wire.OutPoint }

// Participant takes part in the key generation for the next epoch.
type Participant struct {
	Peer protocols.NodeID
	Host [33]byte
	Card *Card // of an applicant, with its addresses; nil: a member
}

// StartCeremony asks for a key. Participants are ascending by host key. Only applicants
// may be voted out of it: with fewer than MinMembers the key is of no use. Applicants
// have no machine yet; members tell them, and f+1 that sign the same are to be believed.
// Members that leave are not among the participants, and have nothing to do.
type StartCeremony struct {
	Epoch        uint32 // the one the key is for
	Slot         int    // in which the batch was decided; a later one replaces those before
	ID           [32]byte
	Participants []Participant
	Threshold    int
	MinMembers   int
}

// StopCeremony reports that the key of a ceremony is no longer needed.
type StopCeremony struct{ ID [32]byte }

// SignTransition asks to sign all inputs of Transition with the key of Epoch, as soon
// as t members do: the members decided it. The result goes to Signed.
type SignTransition struct {
	Epoch      uint32 // whose key signs
	Slot       int
	Variant    int // 0, and more for higher fees
	Transition *epoch.Transition
}

// SendTx asks to give a transaction to the chain backend. It comes with every block
// until the transaction is in one.
type SendTx struct{ Tx *wire.MsgTx }

// EpochActive reports the current members, at the first call of Tip and whenever they change.
type EpochActive struct {
	State  *epoch.State
	Height bitcoin.Height // of the block with its transition
	Member bool           // whether this member is one of them
}

// EpochUndone reports that a reorganisation removed the transition to an epoch. The epoch before it is current again,
// unless its shares were erased: then nobody signs until the same transition is in a block again.
type EpochUndone struct{ Epoch uint32 }

// EpochOver reports that a block holds a transaction that ended an epoch, and that this member does not know the
// transaction yet. The decision may be on its way; otherwise Unknown follows.
type EpochOver struct{ Epoch uint32 }

// EraseShares reports that the transition after Epoch is final. The caller erases the shares and host keys of Epoch as
// soon as no late coin needs them, and then calls Erased.
type EraseShares struct{ Epoch uint32 }

// Unknown reports that a transaction which this member did not agree to ended the newest epoch it knows: the others
// continued while it was offline, or t members conspired. Proofs of the later epochs show which; a new machine starts
// from them. It is emitted again if a reorganisation removed and restored the transaction.
type Unknown struct {
	State *epoch.State // of the epoch that ended
	TxID  chainhash.Hash
}

func (Watch) event()          {}
func (StartCeremony) event()  {}
func (StopCeremony) event()   {}
func (SignTransition) event() {}
func (SendTx) event()         {}
func (EpochActive) event()    {}
func (EpochUndone) event()    {}
func (EpochOver) event()      {}
func (EraseShares) event()    {}
func (Unknown) event()        {}

// FaultMalformed is a word in the log that no correct member says.
const FaultMalformed = "malformed"
