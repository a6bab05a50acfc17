package membership

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// Verdict is the answer of a member's policy to a proposal.
type Verdict uint8

// The verdicts. Ask leaves it to Vote.
const (
	Ask Verdict = iota
	Approve
	Reject
)

// Signer is a host key or bond key of this member. It signs as BIP 340 says.
type Signer interface {
	Public() [33]byte
	Sign(msg []byte, aux [32]byte) ([64]byte, error)
}

// Config configures a Machine. All fields but Policy are required.
type Config struct {
	Self    protocols.NodeID
	Charter *Charter // with Terms
	// Host returns this member's host key for the epoch with that number.
	Host func(epoch uint32) (Signer, error)
	// Policy judges applications and wishes to renew. nil: Ask. What follows from
	// rules is not asked: any member may leave, proof convicts, silence is counted.
	Policy func(*Proposal) Verdict
}

// Errors of what the operator asks for.
var (
	ErrConfig  = errors.New("invalid membership config")
	ErrEpoch   = hint.New("no such epoch or transition here", "'frostfed epoch' shows how far this member is")
	ErrOutside = hint.New("this node is no member of the current epoch", "'frostfed epoch' shows who is")
	ErrTooMany = hint.New("too many proposals in this epoch", "wait for the next one")
	ErrVoted   = hint.New("this member has voted already", "what it said cannot be taken back")
	ErrUnknown = hint.New("no such proposal", "'frostfed proposals' lists them, and four digits of an ID are enough")
)

// maxWaiting bounds applications that strangers sent here. With all places taken, one
// without a deposit makes room for the next: so a flood costs deposits.
const maxWaiting = 32

// waiting is an application that nobody has proposed yet.
type waiting struct {
	application *Application
	since       bitcoin.Height
}

// Machine is the membership of one federation, as one member sees it.
type Machine struct {
	cfg     Config
	eras    []*era // by number; the last but one acts or the last
	acting  *era   // nil before the first Chain
	alive   bool   // its transition is in the chain
	chain   Chain
	outs    map[wire.OutPoint]Output // of chain; an output that does not exist has the zero value
	waiting []waiting
	watched []wire.OutPoint
	fresh   bool // this input is a block
}

type effects = protocols.Effects[Event]

// New returns the machine of a member, or of somebody who watches, at an epoch that
// epoch.Verify or the founders' own agreement vouches for.
func New(cfg Config, state *epoch.State) (*Machine, protocols.Effects[Event], error) {
	m, err := newMachine(cfg)
	if err != nil {
		return nil, effects{}, err
	}
	e, err := m.Leap(state)
	if err != nil {
		return nil, e, err
	}
	return m, e, nil
}

func newMachine(cfg Config) (*Machine, error) {
	if cfg.Charter == nil || cfg.Charter.Terms == nil || cfg.Host == nil {
		return nil, fmt.Errorf("%w: a charter with terms and host keys are required", ErrConfig)
	}
	return &Machine{cfg: cfg}, nil
}

func (m *Machine) add(state *epoch.State, e *effects) {
	m.eras = append(m.eras, newEra(state, m.cfg.Charter, m.cfg.Self))
	e.Persist = append(e.Persist, stateRecord(state))
}

func (m *Machine) era(number uint32) *era {
	return protocols.Find(m.eras, func(r *era) bool { return r.number() == number })
}

// Tip takes the best chain, with each block and each time the outpoints to watch
// change.
func (m *Machine) Tip(c Chain) protocols.Effects[Event] {
	var e effects
	m.see(c)
	if m.acting != nil {
		m.await(m.acting)
	}
	m.fresh = true
	m.react(&e)
	m.fresh = false
	return e
}

func (m *Machine) see(c Chain) {
	m.chain = c
	m.outs = make(map[wire.OutPoint]Output, len(c.Outputs))
	for _, o := range c.Outputs {
		if o.Height <= c.Height && o.SpentAt <= c.Height { // nothing happens above the tip
			m.outs[o.OutPoint] = o
		}
	}
}

// Heard takes what the log of an epoch says about its members: all of it from the beginning, in
// order. The machine folds what it does not know yet.
func (m *Machine) Heard(number uint32, words []Word) protocols.Effects[Event] {
	var e effects
	r := m.era(number)
	if r == nil || r.erased || len(words) <= r.heard {
		return e
	}
	seals := len(r.seals)
	for _, w := range words[r.heard:] {
		if wrong := r.hear(w); wrong != "" {
			e.Blame(r.ids[w.Author], FaultMalformed, wrong)
		}
		if w.Author == r.self && r.self >= 0 {
			m.unsay(r, w.Text, &e)
		}
	}
	r.heard = len(words)
	for _, s := range r.seals[seals:] {
		e.Persist = append(e.Persist, sealRecord(r, s))
	}
	m.react(&e)
	return e
}

// Words returns what this member still wants to add to the log of an epoch. Any input may change it.
func (m *Machine) Words(number uint32) [][]byte {
	if r := m.era(number); r != nil && !r.erased {
		return r.own
	}
	return nil
}

// KeyActive takes the key of a ceremony: n-f participants can restore it.
func (m *Machine) KeyActive(ceremony [32]byte, key [33]byte, participants []protocols.NodeID) protocols.Effects[Event] {
	return m.learn(report{ceremony: ceremony, made: true, key: key}, func(id protocols.NodeID) bool { return !slices.Contains(participants, id) })
}

// KeyFailed takes the result of a ceremony that ended without a key, and the members to blame.
func (m *Machine) KeyFailed(ceremony [32]byte, culprits []protocols.NodeID) protocols.Effects[Event] {
	return m.learn(report{ceremony: ceremony}, func(id protocols.NodeID) bool { return slices.Contains(culprits, id) })
}

// learn notes what came of the last ceremony of an epoch: all others are over.
func (m *Machine) learn(p report, named func(protocols.NodeID) bool) effects {
	var e effects
	for _, r := range m.eras {
		if r.begun != nil && r.begun.ceremony == p.ceremony {
			if o := p.about(r.begun.plan, named); o.adds(r.begun.outcome) {
				r.begun.outcome = o
			}
			m.react(&e)
		}
	}
	return e
}

// react handles the consequences of an input.
func (m *Machine) react(e *effects) {
	if m.chain.Height == 0 {
		return // nothing is known of the chain yet
	}
	if r := m.walk(e); r.self >= 0 && m.alive && !r.erased {
		m.announce(r, e)
		m.sponsor(r, e)
		m.vote(r, e)
		m.report(r, e)
	}
	for _, r := range m.eras {
		m.ceremony(r, e)
	}
	m.transitions(e)
	m.watch(e)
}

// say has the log hold a word of this member, as soon as it can. It is durable until then.
func (m *Machine) say(r *era, text []byte, e *effects) {
	if r.pending(text) >= 0 {
		return
	}
	r.own = append(r.own, text)
	e.Persist = append(e.Persist, protocols.Record{Key: ownKey(r, text), Value: append([]byte{recordVersion}, text...)})
}

// unsay forgets a word that the log holds.
func (m *Machine) unsay(r *era, text []byte, e *effects) {
	if i := r.pending(text); i >= 0 {
		r.own = slices.Delete(slices.Clone(r.own), i, i+1)
		e.Persist = append(e.Persist, del(ownKey(r, text)))
	}
}

// pending returns the index of a word among those that this member is about to say, or -1.
func (r *era) pending(text []byte) int {
	return slices.IndexFunc(r.own, func(own []byte) bool { return bytes.Equal(own, text) })
}

// says reports whether this member is about to say something that fits.
func (r *era) says(fits func(text []byte) bool) bool { return slices.ContainsFunc(r.own, fits) }

// watch tells which outpoints matter, if that changed.
func (m *Machine) watch(e *effects) {
	if now := m.watching(); !slices.Equal(now, m.watched) {
		m.watched = now
		e.Out = append(e.Out, Watch{OutPoints: slices.Clone(now)})
	}
}

// announce says which host key this member takes to the next epoch.
func (m *Machine) announce(r *era, e *effects) {
	if len(r.hosts[r.self]) > 0 || r.says(func(text []byte) bool { return text[0] == wordHost }) {
		return
	}
	key, err := m.cfg.Host(r.number() + 1)
	if err != nil {
		return
	}
	host := key.Public()
	msg := r.hostPreimage(r.self, host)
	sig, err := key.Sign(msg[:], [32]byte{})
	if err != nil {
		return
	}
	m.say(r, slices.Concat([]byte{wordHost}, host[:], sig[:]), e)
}

// ceremony starts the key generation of a batch, once per process, and stops it. It starts one that is over, too: a member whose
// database is older than the key gets its share again from what the others said, also when the next epoch has begun.
func (m *Machine) ceremony(r *era, e *effects) {
	if r.self < 0 || r.erased {
		return
	}
	if r.begun != nil && r.started != ([32]byte{}) && (r.started != r.begun.ceremony || r.phase == collecting) {
		e.Out = append(e.Out, StopCeremony{ID: r.started})
		r.started = [32]byte{}
	}
	if r.phase == collecting || r.started == r.begun.ceremony {
		return
	}
	p := r.begun.plan
	r.started = r.begun.ceremony
	start := StartCeremony{Epoch: r.number() + 1, Slot: r.begun.slot, ID: r.started, Threshold: r.terms.Threshold(len(p.members)),
		MinMembers: max(len(p.members)-len(p.joins), r.terms.Threshold(len(p.members)))}
	for _, o := range p.members {
		part := Participant{Peer: protocols.NodeID(o.Peer), Host: o.Host}
		if q := p.join(o.Bond); q != nil {
			part.Card = q.Application.Card
		}
		start.Participants = append(start.Participants, part)
	}
	e.Out = append(e.Out, start)
}

// Knows reports whether this machine still follows an epoch.
func (m *Machine) Knows(number uint32) bool { return m.era(number) != nil }

// Leap goes on with an epoch that came after all that are known here, and for which
// epoch.Verify vouches: others have forgotten what led to it. What was said and promised
// in epochs before is deleted; the thread that the promises are about is spent, permanently.
// Errors are ErrConfig and ErrEpoch.
func (m *Machine) Leap(state *epoch.State) (protocols.Effects[Event], error) {
	var e effects
	if state.Federation != [32]byte(m.cfg.Charter.ID()) || state.Terms != m.cfg.Charter.Terms.Terms {
		return e, fmt.Errorf("%w: the epoch is of another charter", ErrConfig)
	}
	if len(m.eras) > 0 && state.Number <= m.eras[len(m.eras)-1].number() {
		return e, ErrEpoch
	}
	m.cut(0, &e)
	m.acting, m.alive, m.waiting = nil, false, nil
	m.add(state, &e)
	m.watch(&e)
	return e, nil
}
