package agree

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// ErrConfig is returned by New and Restore for a configuration that contradicts itself.
var ErrConfig = errors.New("invalid configuration")

// Config of a Machine.
type Config struct {
	Self    protocols.NodeID
	Members []protocols.NodeID // 1 to protocols.MaxMembers, with Self, in the same order everywhere
	Log     [32]byte           // name of the log: a vote in one log means nothing in another

	// Sign signs preimage with the key that Verify checks. Both get the whole preimage,
	// not a hash of it.
	Sign   func(preimage []byte) ([SignatureSize]byte, error)
	Verify protocols.Verify

	Host Host

	// Restored tells that the operator put back an older database. The member then
	// abstains up to the slot that the others have open. Restore returns a record of
	// this, so set it for one start only.
	Restored bool
}

// Host is the state that entries fold into. The machine calls it only after the last
// decided entry was folded and before the next one is decided. It keeps the bytes that
// Propose and Snapshot return: do not change them.
type Host interface {
	// Propose returns the entry that this member wants to be decided next, 1 to
	// MaxEntry bytes, or nil if there is nothing to decide. To gather more work, return
	// nil and call Tick a little later.
	Propose(now protocols.Time) []byte
	// Valid judges an entry by rules that give the same answer at every member. An
	// entry from Propose that is not valid is not proposed.
	Valid(now protocols.Time, entry []byte) Validity
	// Snapshot returns the state after the last decided entry, at most MaxSnapshot
	// bytes, for a member that is far behind.
	Snapshot() []byte
	// Certifies reports whether entry states the hash of snapshot.
	Certifies(entry, snapshot []byte) bool
}

// Validity is a Host's judgement of an entry.
type Validity int

const (
	Never  Validity = iota // the entry breaks the rules; this is a fault of the leader
	NotYet                 // this member lacks something; the machine asks again with every Tick
	Yes
)

// Event is Decided, Installed, Older or Forked.
type Event interface{ event() }

// Decided reports the entry of a slot. Every honest member gets the same one. Fold it
// before the next call of the machine.
type Decided struct {
	Slot  uint64
	Entry []byte // shared with the machine: do not change it
}

// Installed reports that this member was too far behind for single entries. Replace the
// state by Snapshot, the state after Entry, and store it in the same write: the machine
// no longer keeps earlier entries.
type Installed struct {
	Slot            uint64 // of Entry
	Entry, Snapshot []byte
}

// Older reports that another member holds a vote of this member that is not on its disk.
// If Copied is false the database is probably an older copy, and the member abstains up
// to Slot. If Copied is true a second process runs with the same identity, and the member
// abstains until Vouch.
type Older struct {
	Slot   uint64 // of the vote
	Copied bool
}

// Forked reports that two entries were decided for Slot, so more than f members lied. The
// machine never votes again, and nothing repairs the log.
type Forked struct{ Slot uint64 }

func (Decided) event()   {}
func (Installed) event() {}
func (Older) event()     {}
func (Forked) event()    {}

// Effects of this machine. Work is always empty.
type Effects = protocols.Effects[Event]

// Faults a member can commit. None carries a proof: a member that was restored from an older
// database, or runs twice by mistake, may vote twice in one slot.
const (
	FaultNotMember      = "not_member"          // a message from a stranger
	FaultMalformed      = "malformed_message"   // does not decode, or contradicts itself
	FaultBadSignature   = "bad_signature"       // a vote that its voter did not sign
	FaultBadCertificate = "bad_certificate"     // an entry without the signatures of a quorum
	FaultNotLeader      = "not_leader"          // a proposal in another member's round
	FaultInvalidEntry   = "invalid_entry"       // a proposal that Host.Valid refuses
	FaultBadSnapshot    = "bad_snapshot"        // not the state that the entry certifies
	FaultTwoVotes       = "two_votes_one_round" // votes for two entries in one round
)

// Machine is one member's part in the log. It is not safe for concurrent use.
type Machine struct {
	cfg                  Config
	index                map[protocols.NodeID]int
	self, quorum, faulty int

	peers []peer         // by member; the place of Self is not used
	now   protocols.Time // of the last input
	wake  protocols.Time // the Deadline

	slot uint64  // the open slot: the first one that is not decided
	kept []entry // the decided entries before it, without gaps; empty only in slot 0

	// State of the open slot. Votes are kept for the next slots, too.
	seats   [window][]seat // by slot and member
	round   uint32
	entered protocols.Time // when this round began
	due     protocols.Time // when it ends; Never while there is nothing to decide
	high    *entry         // the entry with the latest certificate of prevotes, or nil

	remindAt protocols.Time // when members that did not vote in the last slot are greeted; Never if all know of it
	doubt    doubt
	catching catching
	serving  snapshot
	failed   error // of Config.Sign, for the last vote
}

// peer is what this member knows of another one, across slots.
type peer struct {
	up    bool
	anew  bool   // since PeerUp no wish of it was answered: with an older database it repeats one that is known here
	slot  uint64 // the open slot that it claims
	began uint64 // one more than the slot that it claimed in its first greeting since this process started; 0: none

	newest vote // the last vote that it cast, to be shown to it
	stored bool // newest is on disk

	asked *message       // its last ASK, until it is answered
	free  protocols.Time // when it may be answered
}

// New returns the machine of a member without records. It returns ErrConfig if cfg
// contradicts itself.
func New(cfg Config) (*Machine, error) {
	if cfg.Sign == nil || cfg.Verify == nil || cfg.Host == nil {
		return nil, fmt.Errorf("agree: %w: no signatures or no host", ErrConfig)
	}
	index, self, err := protocols.Index(cfg.Members, cfg.Self)
	if err != nil {
		return nil, fmt.Errorf("agree: %w: %w", ErrConfig, err)
	}
	n := len(cfg.Members)
	cfg.Members = slices.Clone(cfg.Members)
	m := &Machine{
		cfg:      cfg,
		index:    index,
		self:     self,
		quorum:   protocols.EchoQuorum(n),
		faulty:   protocols.MaxFaulty(n),
		peers:    make([]peer, n),
		due:      protocols.Never,
		remindAt: protocols.Never,
		catching: catching{at: protocols.Never},
		doubt:    doubt{restored: cfg.Restored},
	}
	for i := range m.seats {
		m.seats[i] = make([]seat, n)
	}
	return m, nil
}

// PeerUp reports that id can be reached, or that messages between the two were lost. It
// returns a greeting and this member's last votes. Strangers are ignored.
func (m *Machine) PeerUp(now protocols.Time, id protocols.NodeID) Effects {
	m.now, m.wake = now, now
	var e Effects
	if i, ok := m.index[id]; ok && i != m.self {
		p := &m.peers[i]
		p.up, p.anew = true, true
		m.greet(i, p.newest, &e)
		m.repeat(i, &e)
		if m.catching.waiting && m.catching.from == i {
			m.catching.stop() // the request may be lost; its greeting tells whether to ask again
		}
	}
	return e
}

// PeerDown reports that id cannot be reached. Nothing is sent to it until PeerUp.
func (m *Machine) PeerDown(now protocols.Time, id protocols.NodeID) {
	m.now, m.wake = now, now
	if i, ok := m.index[id]; ok {
		m.peers[i].up = false
	}
}

// Step takes a message from a member and owns its bytes from now on. Votes that follow
// from it leave with the next Tick, so that messages which arrive together are counted
// together.
func (m *Machine) Step(now protocols.Time, from protocols.NodeID, raw []byte) Effects {
	m.now, m.wake = now, now
	var e Effects
	i, ok := m.index[from]
	if !ok {
		e.Blame(from, FaultNotMember, "")
		return e
	}
	if i == m.self {
		return e
	}
	msg, err := decode(raw)
	if err != nil {
		e.Blame(from, FaultMalformed, err.Error())
		return e
	}
	switch msg.kind {
	case kindPrevote, kindPrecommit, kindConfirm:
		m.onVote(i, msg, &e)
	case kindWish:
		m.onWish(i, msg, &e)
	case kindGreeting:
		m.onGreeting(i, msg, &e)
	case kindAsk:
		m.peers[i].asked = msg
	case kindDecision:
		m.onDecision(i, msg, &e)
	case kindPart:
		m.onPart(i, msg, &e)
	}
	m.saveNewest(&e)
	return e
}

// Tick votes, answers requests and decides at most one slot. Call it after each batch of
// inputs, when the clock reaches Deadline, and when Host has new work.
func (m *Machine) Tick(now protocols.Time) Effects {
	m.now, m.wake = now, protocols.Never
	var e Effects
	m.answer(&e)
	m.catchUp(&e)
	m.remind(&e)
	for m.act(&e) {
	}
	m.saveNewest(&e)
	return e
}

// Deadline returns when Tick must be called next: at once after a message or a decision,
// protocols.Never if there is nothing to decide.
func (m *Machine) Deadline() protocols.Time { return m.wake }

// at makes sure that Tick is called at t.
func (m *Machine) at(t protocols.Time) { m.wake = min(m.wake, t) }

// Entries returns the decided entries that are kept, oldest first. After Restore, fold
// those that the stored state does not include.
func (m *Machine) Entries() []Decided {
	out := make([]Decided, len(m.kept))
	for i := range m.kept {
		out[i] = Decided{m.first() + uint64(i), m.kept[i].data}
	}
	return out
}

// first returns the slot of the oldest entry that is kept.
func (m *Machine) first() uint64 { return m.slot - uint64(len(m.kept)) }

// Forget drops the entries below slot, except the last one. Members that still need them
// get a snapshot.
func (m *Machine) Forget(slot uint64) Effects {
	var e Effects
	for len(m.kept) > 1 && m.first() < slot {
		deleteEntry(m.first(), &e)
		m.kept[0] = entry{} // for the garbage collector
		m.kept = m.kept[1:]
	}
	if m.serving.data != nil && m.serving.slot < m.first() {
		m.serving = snapshot{}
	}
	return e
}

// View describes the machine, for status pages.
type View struct {
	Round    uint32
	Leader   protocols.NodeID // of this round
	Abstains error            // why this member casts no votes; nil if it votes
	Since    uint64           // the first slot that was not open yet when this process started; 0 until the others have said so
	Restored bool             // Config.Restored was set at this start or an earlier one, and this member has not voted since
}

// View returns the present state.
func (m *Machine) View() View {
	return View{m.round, m.cfg.Members[m.leader(m.slot, m.round)], cmp.Or(m.abstains(), m.failed), m.began(), m.doubt.restored}
}

func (m *Machine) send(e *Effects, to int, body []byte) {
	if m.peers[to].up {
		e.Send = append(e.Send, protocols.Envelope{To: m.cfg.Members[to], Protocol: protocols.Log, Body: body})
	}
}
