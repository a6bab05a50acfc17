package federation

import (
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// Decision is an event for the driver. It acts on Submit, AskExternal and Rescan; the others are news for the operator.
type Decision interface{ decision() }

// Submit asks to hand a signed transaction to the chain backend. It comes again
// with every block until one holds the transaction.
type Submit struct {
	Request RequestID
	TxID    chainhash.Hash
	Tx      *wire.MsgTx
}

// AskExternal asks to run the operator's command with Input on its standard
// input, and to bring the answer through ExternalVerdict.
type AskExternal struct {
	Request RequestID
	Input   []byte // JSON, see policy.ExternalRequest
}

// Rescan asks to follow the chain again from a height on: blocks above it, which
// Blocks no longer lists, may have paid a key whose addresses are watched only now.
type Rescan struct{ From bitcoin.Height }

// PeerChanged reports that a member connected or disconnected.
type PeerChanged struct {
	Peer      protocols.NodeID
	Connected bool
}

// PeerStalled reports that a connected member stopped acknowledging messages, or resumed.
type PeerStalled struct {
	Peer    protocols.NodeID
	Stalled bool
}

// LogOlder reports that this member's database is an older copy: other members hold votes of it, up to Position of the
// log, that the database lacks. The member votes again after that position. If Copied is set, a second process runs
// with this member's identity, and this one does not vote until its operator vouches for it.
type LogOlder struct {
	Position uint64
	Copied   bool
}

// LogBroken says why this member takes no part in the log any longer: too many members lie, or
// they use rules that it does not know. It signs no payments.
type LogBroken struct {
	Position uint64
	Err      error
}

// AddressesReserved reports that the members reserved new addresses for this one: NewAddress works again.
type AddressesReserved struct {
	Key   KeyID
	Count int // 0: it may have handed them out before it lost its database; ask for others
}

// KeyProposed reports that a key generation begins.
type KeyProposed struct {
	Ceremony [32]byte
	Label    string
	Proposer protocols.NodeID
}

// KeyProgress reports the progress of a key generation.
type KeyProgress struct {
	Ceremony   [32]byte
	Phase      string
	Have, Need int
	Waiting    []protocols.NodeID
}

// KeyFailed reports that a key generation ended without a key.
type KeyFailed struct {
	Ceremony [32]byte
	Reason   string
	Culprits []protocols.NodeID
}

// KeyReady reports that a key may be used: its members have signed with it. Fresh is false after a restart.
type KeyReady struct {
	Key   KeyID
	Label string
	Acks  int
	Fresh bool
}

// PayoutListAdded reports that this member stored a payout list.
type PayoutListAdded struct {
	List   bitcoin.PayoutID
	Payees int
	Total  bitcoin.Sat
}

// RequestProposed reports a new request.
type RequestProposed struct {
	Request  RequestID
	Kind     Kind
	Proposer protocols.NodeID
	TxID     chainhash.Hash // of a transaction composed elsewhere; else zero
}

// RequestJudged reports a member's verdict on a request. Verdicts of other members are as they sent them.
type RequestJudged struct {
	Request RequestID
	Member  protocols.NodeID
	Verdict policy.Verdict
}

// SigningProgress reports a signing session that this member coordinates.
type SigningProgress struct {
	Request    RequestID
	Session    int
	Have, Need int
	Waiting    []protocols.NodeID
}

// SigningFailed reports that too few members are left that could sign.
type SigningFailed struct {
	Request RequestID
	Reason  string
}

// RequestSigned reports that a request has all its signatures.
type RequestSigned struct {
	Request    RequestID
	Kind       Kind
	TxID       chainhash.Hash
	Signatures [][]byte // 64 bytes each; 65 for some keys outside Bitcoin
}

// RequestConfirmed reports that a block holds the transaction.
type RequestConfirmed struct {
	Request RequestID
	TxID    chainhash.Hash
	Height  bitcoin.Height
}

// RequestUndone reports that a reorganisation of more than treasury.Final blocks undid the payment of a settled
// request. The members do not repeat the payment by themselves.
type RequestUndone struct {
	Request RequestID
	TxID    chainhash.Hash
	Height  bitcoin.Height // of the block that held it
}

// CoinReceived reports that a block pays one of the federation's addresses.
type CoinReceived struct {
	Key    KeyID
	Change bool // of a transaction of the members
	Amount bitcoin.Sat
	Height bitcoin.Height
	TxID   chainhash.Hash
}

// TipChanged reports a new tip of this member's chain.
type TipChanged struct {
	Block ledger.BlockID
	Reorg bool
}

// EvidenceFound reports a new proof against a member. Witness is the member that found it: this one, or the sender.
type EvidenceFound struct {
	ID      evidence.ID
	Kind    string
	Culprit protocols.NodeID
	Place   string // topic, session or request in which it happened
	Witness protocols.NodeID
}

// SubmitTx asks to hand a transaction that changes the members to the chain backend.
// It comes again with every block until one holds it.
type SubmitTx struct{ Tx *wire.MsgTx }

// FindOutputs asks what the chain up to At says of outputs that are older than the
// blocks this member saw. OutputsFound answers it. Until then it comes with every block.
type FindOutputs struct {
	At      ledger.BlockID
	Outputs []OutputQuery
}

// MembersChanged says with whom this member speaks from now on, by ID: members of the
// current epoch and of the one before until that is final, and applicants that
// make a key with them. PeerUp is to be called, again, for those that are connected.
type MembersChanged struct{ Members []Contact }

// Contact is somebody with whom this member speaks.
type Contact struct {
	ID     protocols.NodeID
	Name   string   // of its card; empty if that is not known here
	Addrs  []string // of its card, which may be old
	Acting bool     // it belongs to the current epoch
}

// EraseHostKey asks to destroy a host key and all it can be computed from: the shares
// of that epoch follow from it. HostKeyErased answers it; until then it comes again
// after each start.
type EraseHostKey struct {
	Epoch  uint32
	Number uint32 // of the key, as Config.HostKey counts
	Public [33]byte
}

// EpochActive reports the members of the current epoch, whenever they change and after each start.
type EpochActive struct {
	Epoch  uint32
	TxID   chainhash.Hash // of its transition
	Height bitcoin.Height
	N, T   int
	Member bool // this one is one of them
}

// EpochUndone reports that a reorganisation removed the transition to an epoch. EpochActive follows if the epoch before
// it is current again.
type EpochUndone struct{ Epoch uint32 }

// EpochUnknown reports that a transaction unknown to this member ended the newest epoch it knows. If the others still
// have the decisions, they resend them, and EpochActive follows. If not, this member was offline for too long:
// Core.Behind then returns true, and Core.LeapTo continues from proofs.
type EpochUnknown struct {
	Epoch uint32
	TxID  chainhash.Hash
}

// ProposalChanged reports a new proposal to change the members, or new votes on one.
type ProposalChanged struct {
	Proposal membership.ProposalView
	Members  []epoch.Member // who may vote
	T        int            // approvals that it needs
}

// EpochClosed reports that this member deleted its shares and records of an epoch.
type EpochClosed struct{ Epoch uint32 }

// Invited reports that the members admitted this applicant to the key generation of the next epoch.
type Invited struct {
	Epoch    uint32
	Ceremony [32]byte
}

// PassedOver reports that the next epoch began without this applicant. It may apply to that epoch with a new deposit,
// and withdraw the old one after its delay.
type PassedOver struct{ Epoch uint32 }

// CoinLost reports a payment to an address of a past epoch that nobody can spend: the shares of its key are erased.
type CoinLost LostCoin

func (SubmitTx) decision()          {}
func (FindOutputs) decision()       {}
func (MembersChanged) decision()    {}
func (EraseHostKey) decision()      {}
func (EpochActive) decision()       {}
func (EpochUndone) decision()       {}
func (EpochUnknown) decision()      {}
func (EpochClosed) decision()       {}
func (ProposalChanged) decision()   {}
func (Invited) decision()           {}
func (PassedOver) decision()        {}
func (Submit) decision()            {}
func (AskExternal) decision()       {}
func (Rescan) decision()            {}
func (PeerChanged) decision()       {}
func (PeerStalled) decision()       {}
func (LogOlder) decision()          {}
func (LogBroken) decision()         {}
func (AddressesReserved) decision() {}
func (KeyProposed) decision()       {}
func (KeyProgress) decision()       {}
func (KeyFailed) decision()         {}
func (KeyReady) decision()          {}
func (PayoutListAdded) decision()   {}
func (RequestProposed) decision()   {}
func (RequestJudged) decision()     {}
func (SigningProgress) decision()   {}
func (SigningFailed) decision()     {}
func (RequestSigned) decision()     {}
func (RequestConfirmed) decision()  {}
func (RequestUndone) decision()     {}
func (CoinReceived) decision()      {}
func (CoinLost) decision()          {}
func (TipChanged) decision()        {}
func (EvidenceFound) decision()     {}
