package sign

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/frostfed/frostfed/protocols"
)

// Config configures a [Machine].
type Config struct {
	Self       protocols.NodeID
	Members    []protocols.NodeID // ordered
	Federation [32]byte           // part of each statement that a signer vouches for; the ID of the committee
	Rand       io.Reader          // cryptographic; the only source of nonces

	// Sign signs preimage with this member's identity key, and Verify checks such a signature of any member. These
	// signatures make a wrong partial signature provable to outsiders.
	Sign   func(preimage []byte) ([64]byte, error)
	Verify protocols.Verify

	// Estimate sets how long members wait for a coordinator or a session. It may be nil.
	Estimate protocols.Estimator
}

// ErrConfig is wrapped by every error of New.
var ErrConfig = errors.New("sign: invalid config")

// An Event is [Signed], [Progress], [Failed] or [Wanted].
type Event interface{ event() }

// Signed says that a request is complete. There is one signature per item, and each was verified under the key
// and the message that this member approved. They are BIP 340's for a Bitcoin key, else those of RFC 9591.
type Signed struct {
	Request    [32]byte
	Signatures [][]byte
}

// Progress reports on a session that this member coordinates.
type Progress struct {
	Request    [32]byte
	Session    int                // counts from 1 within the request
	Have, Need int                // partial signatures received, and t
	Waiting    []protocols.NodeID // signers of the session that have not answered
}

// Failed says that this member cannot get the request signed at present. Another member may still succeed.
type Failed struct {
	Request [32]byte
	Reason  string // one of the Reason constants
}

// Reasons of Failed.
const (
	ReasonUnknownKey   = "unknown_key"   // Approve named a key that was never added
	ReasonInvalid      = "invalid_items" // no items, too many, or some that the key cannot sign
	ReasonInconsistent = "inconsistent"  // members computed other items for this request
	ReasonLiars        = "liars"         // more than n-t members misbehaved
)

// Wanted reports that a peer works on a request which this machine does not know. This member may not have approved it,
// or may have finished it before a restart. If the caller has the signatures, it answers with [Machine.Show].
type Wanted struct {
	Request [32]byte
	Peer    protocols.NodeID
	first   int // item of the lot
}

func (Signed) event()   {}
func (Progress) event() {}
func (Failed) event()   {}
func (Wanted) event()   {}

// Kinds of Fault that this package reports. FaultBadPartial always has a proof, which [VerifyProof] checks. The other
// faults cannot be proved to a third party.
const (
	FaultBadPartial   = "sign_bad_partial"   // a partial signature that its signer vouched for does not verify
	FaultBadReply     = "sign_bad_reply"     // partial signatures of a wrong number, or wrong and not vouched for
	FaultBadNonce     = "sign_bad_nonce"     // public nonces of a wrong number, or invalid
	FaultBadSession   = "sign_bad_session"   // SIGN with an impossible set of signers or invalid nonces
	FaultBadSignature = "sign_bad_signature" // DONE with signatures that do not verify
	FaultMalformed    = "sign_malformed"     // undecodable message
	FaultStranger     = "sign_stranger"      // the sender is no member
)

type effects = protocols.Effects[Event]

// Machine is signer and coordinator for one member, over any number of keys.
type Machine struct {
	cfg             Config
	self            int
	index           map[protocols.NodeID]int
	peers           []*peer // by member
	now             protocols.Time
	delta, patience protocols.Time // if not 0, tests have replaced the results of turnTime and sessionTime
	inline          int            // the constant of that name, except in tests

	keys     map[[32]byte]*key
	requests map[requestID]*request
	open     []*lot // of these requests, oldest first
	finished map[lotName]*finished
	oldest   []*finished // the same, in order

	local   []*message // to this member itself, handled before an input ends
	dirty   []*lot     // to advance before an input ends
	jobs    map[string]func(*effects, any)
	lastJob uint64
}

// peer is what is known of a member beside its part in requests.
type peer struct {
	id        protocols.NodeID
	down      bool // it cannot be reached
	proven    bool // it lied, and that can be proved
	early     []early
	earlySize int
}

// New returns a machine without keys or requests. Errors wrap ErrConfig.
func New(cfg Config) (*Machine, error) {
	if cfg.Sign == nil || cfg.Verify == nil || cfg.Rand == nil {
		return nil, fmt.Errorf("%w: signatures of members and a source of randomness are required", ErrConfig)
	}
	index, self, err := protocols.Index(cfg.Members, cfg.Self)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	m := &Machine{
		cfg: cfg, self: self, index: index, inline: inline,
		peers: protocols.Map(cfg.Members, func(id protocols.NodeID) *peer { return &peer{id: id} }),
		keys:  make(map[[32]byte]*key), requests: make(map[requestID]*request),
		finished: make(map[lotName]*finished), jobs: make(map[string]func(*effects, any)),
	}
	return m, nil
}

// input runs one input to its end: messages to oneself are handled, and coordinators do what they can, before it
// returns.
func (m *Machine) input(now protocols.Time, f func(*effects)) effects {
	var fx effects
	m.now = max(m.now, now)
	f(&fx)
	for {
		switch {
		case len(m.local) > 0:
			msg := m.local[0]
			m.local = m.local[1:]
			m.handle(&fx, m.self, msg)
		case len(m.dirty) > 0:
			l := m.dirty[0]
			m.dirty = m.dirty[1:]
			m.advance(&fx, l)
		default:
			return fx
		}
	}
}

// Step handles a message of a peer.
func (m *Machine) Step(now protocols.Time, from protocols.NodeID, raw []byte) protocols.Effects[Event] {
	return m.input(now, func(fx *effects) {
		i, member := m.index[from]
		if !member || i == m.self {
			fx.Blame(from, FaultStranger, "the sender is no other member")
			return
		}
		msg, err := decode(bytes.Clone(raw)) // parts of it are kept
		if err != nil {
			fx.Blame(from, FaultMalformed, err.Error())
			return
		}
		m.handle(fx, i, &msg)
	})
}

func (m *Machine) handle(fx *effects, from int, msg *message) {
	if f := m.finished[msg.lot]; f != nil {
		if msg.kind == kindReady || msg.kind == kindNeed || msg.kind == kindSign {
			m.serve(fx, from, f)
		}
		return
	}
	r := m.requests[msg.lot.request]
	if r == nil {
		if from == m.self {
			return
		}
		if m.keep(from, msg); msg.kind != kindDone {
			fx.Out = append(fx.Out, Wanted{msg.lot.request, m.peers[from].id, msg.lot.first})
		}
		return
	}
	if msg.kind == kindSign && !r.approved {
		m.keep(from, msg)
		return
	}
	place, participant := r.key.place(from)
	if !participant || msg.lot.first >= len(r.items) || r.lots[msg.lot.first/maxLot].over {
		return
	}
	switch l := r.lots[msg.lot.first/maxLot]; msg.kind {
	case kindReady:
		m.onReady(fx, l, place, msg)
	case kindNeed:
		m.offer(fx, l, place)
	case kindSign:
		m.onSign(fx, l, place, msg)
	case kindPSig:
		m.onPSig(fx, l, place, msg)
	case kindDone:
		m.onDone(fx, l, place, msg)
	}
}

// Tick does what is due.
func (m *Machine) Tick(now protocols.Time) protocols.Effects[Event] {
	return m.input(now, func(fx *effects) {
		for _, l := range slices.Clone(m.open) {
			m.announce(fx, l)
			if l.wake <= m.now {
				m.mark(l)
			}
		}
	})
}

// Deadline returns when Tick must be called next.
func (m *Machine) Deadline() protocols.Time {
	at := protocols.Never
	for _, l := range m.open {
		at = min(at, l.wake, l.announceAt())
	}
	return at
}

// Done brings the result of a Job.
func (m *Machine) Done(now protocols.Time, jobID string, result any) protocols.Effects[Event] {
	return m.input(now, func(fx *effects) {
		if then := m.jobs[jobID]; then != nil {
			delete(m.jobs, jobID)
			then(fx, result)
		}
	})
}

// Distrust reports that a member has provably cheated, so the machine asks it last. The machine does not exclude that
// member, because it may be needed to reach t, and a bad answer does no more harm than no answer.
func (m *Machine) Distrust(peer protocols.NodeID) {
	if i, member := m.index[peer]; member && i != m.self {
		m.peers[i].proven = true
	}
}

// PeerUp hints that a member can be reached.
func (m *Machine) PeerUp(now protocols.Time, peer protocols.NodeID) protocols.Effects[Event] {
	return m.hint(now, peer, false)
}

// PeerDown hints that a member cannot be reached: nobody waits for it, neither as signer nor as coordinator.
func (m *Machine) PeerDown(now protocols.Time, peer protocols.NodeID) protocols.Effects[Event] {
	return m.hint(now, peer, true)
}

func (m *Machine) hint(now protocols.Time, peer protocols.NodeID, down bool) effects {
	return m.input(now, func(fx *effects) {
		i, member := m.index[peer]
		if !member || i == m.self || m.peers[i].down == down {
			return
		}
		m.peers[i].down = down
		for _, l := range slices.Clone(m.open) {
			if place, ok := l.key.place(i); ok && down && l.turn > 0 && l.ranks[l.turn-1] == place {
				l.next = m.now
				m.announce(fx, l)
			}
			m.mark(l)
		}
	})
}

// Resync resends what a member still needs. Call it when that member has restarted, or when messages to it were lost.
func (m *Machine) Resync(now protocols.Time, peer protocols.NodeID) protocols.Effects[Event] {
	return m.input(now, func(fx *effects) {
		i, member := m.index[peer]
		if !member || i == m.self {
			return
		}
		for _, l := range m.open {
			place, ok := l.key.place(i)
			if !ok {
				continue
			}
			if l.offers[place] != nil || slices.Contains(l.ranks[:l.turn], place) {
				m.tell(fx, l, place)
			}
			switch seat := &l.seats[place]; {
			case l.pending(place) && seat.session.signings != nil:
				m.send(fx, l, place, seat.session.asks[seat.session.position(place)])
			case seat.needed:
				m.send(fx, l, place, &message{kind: kindNeed, lot: l.name})
			}
		}
		for _, f := range m.oldest {
			delete(f.served, i) // it may ask again
		}
		for _, f := range m.oldest[max(0, len(m.oldest)-maxResync):] {
			m.sendDone(fx, i, f.lot, f.sigs)
		}
	})
}

// inline is the cost, in units of about 0.1 ms, up to which work is done at once.
const inline = 32

// work runs a pure function for a lot: here if its cost is small, else as a Job of the driver. then gets the result as
// part of an input, unless the lot is over by then.
func work[T any](m *Machine, fx *effects, l *lot, cost int, run func() T, then func(*effects, T)) {
	done := func(fx *effects, result any) {
		if !l.over {
			then(fx, result.(T))
		} else if unused, ok := result.(nonces); ok {
			wipe(unused.secrets)
		}
	}
	if cost <= m.inline && !l.key.slow() {
		done(fx, run())
		return
	}
	m.lastJob++
	id := strconv.FormatUint(m.lastJob, 10)
	m.jobs[id] = done
	fx.Work = append(fx.Work, protocols.Job{ID: id, Run: func() any { return run() }})
}

// mark has a lot advanced before the input ends.
func (m *Machine) mark(l *lot) {
	if !slices.Contains(m.dirty, l) {
		m.dirty = append(m.dirty, l)
	}
}

func (m *Machine) send(fx *effects, l *lot, to int, msg *message) {
	if to == l.key.self {
		m.local = append(m.local, msg)
		return
	}
	fx.Send = append(fx.Send, protocols.Envelope{To: m.peers[l.key.members[to]].id, Protocol: protocols.Sign, Body: msg.encode()})
}

func (m *Machine) fault(fx *effects, l *lot, place int, kind, detail string, proof []byte) {
	fx.Faults = append(fx.Faults, protocols.Fault{Culprit: m.peers[l.key.members[place]].id, Kind: kind, Detail: detail, Proof: proof})
}
