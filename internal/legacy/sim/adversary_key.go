package sim

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/chilldkg/cheat"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
)

// What faulty members do when a key is made, and to broadcasts in general.

// wordAccuse is the kind of the word that accuses a participant, from its document.
const wordAccuse = 17

// swap is a broadcast for which some members get another payload. Towards them
// the member stands by the lie in all its votes; towards its own core by the
// truth.
type swap struct {
	truth, lie       echo.Hash
	truthSig, lieSig [64]byte
	payload          []byte // of the lie
	original         []byte
}

// subject is what a broadcast is about.
type subject struct {
	era   *roster
	topic string
}

// forger swaps payloads of its own broadcasts.
type forger struct {
	plan  *plan
	kind  string
	swaps map[subject]*swap // nil: this one stays as it is
}

func newForger(kind string, aim *plan) *forger {
	return &forger{plan: aim, kind: kind, swaps: make(map[subject]*swap)}
}

// told reports whether a member gets the lie.
func (f *forger) told(i int) bool {
	return f.kind != "equivocator" || f.plan.other(i)
}

func (f *forger) out(p *puppet, l letter) []letter {
	m, ok := parseEcho(l)
	if !ok {
		return []letter{l}
	}
	own := m.kind == echoSend || m.sender == string(p.m.cfg.Self)
	if !own || !f.told(l.to) {
		return []letter{l}
	}
	if m.kind == echoSend {
		m.sender = string(p.m.cfg.Self)
		if _, known := f.swaps[subject{l.era, m.topic}]; !known {
			f.swaps[subject{l.era, m.topic}] = f.newSwap(p, l.era, m)
		}
	}
	if s := f.swaps[subject{l.era, m.topic}]; s != nil {
		if m.hasHash() {
			m.hash = s.lie
		}
		m.sig = s.lieSig
		if m.hasPayload() {
			m.payload = s.payload
		}
		l.body = m.encode()
	}
	return []letter{l}
}

func (f *forger) in(_ *puppet, l letter) *letter {
	m, ok := parseEcho(l)
	if !ok || m.kind == echoSend {
		return &l
	}
	s := f.swaps[subject{l.era, m.topic}]
	switch {
	case s == nil:
		return &l
	case m.hasHash() && m.hash == s.lie:
		m.hash, m.sig = s.truth, s.truthSig
	case m.hasPayload() && bytes.Equal(m.payload, s.payload):
		m.payload = s.original
	default:
		return &l
	}
	l.body = m.encode()
	return &l
}

func (f *forger) newSwap(p *puppet, era *roster, m echoMessage) *swap {
	lie := f.lie(p, era, m.topic, m.payload)
	if lie == nil {
		return nil
	}
	s := &swap{truth: echo.HashPayload(m.payload), truthSig: m.sig, lie: echo.HashPayload(lie), payload: lie, original: m.payload}
	s.lieSig = p.signBroadcast(era, m.topic, s.lie)
	return s
}

// lie makes the other payload, or nil.
func (f *forger) lie(p *puppet, era *roster, topic string, payload []byte) []byte {
	w := p.m.w
	id, part, _ := dkg.ParseTopic(topic)
	late := f.plan.half&1 == 1 // it spoils its signature, not its first message
	if part != dkg.PartM1 {
		if f.kind == "equivocator" || f.kind == "badm1" && late && part == dkg.PartSignature {
			return spoil(w, payload)
		}
		return nil
	}
	if f.kind == "badm1" && late {
		return nil
	}
	params := era.firstAttempt(payload)
	switch {
	case f.kind == "badm1" || params == nil:
		return spoil(w, payload)
	case f.kind == "equivocator":
		return deal(p, era, params, id) // as good as the other one
	}
	host := p.m.hostOf(era).Secret()
	m1, err := cheat.Deal(host[:], params, chilldkg.SessionID(id), p.dealing(id),
		func(i int) bool { return era.place(i) == f.plan.victim || f.plan.other(era.place(i)) })
	if err != nil {
		panic(err) // the parameters name the member
	}
	return m1
}

// dealing is the randomness of a first message.
func (p *puppet) dealing(id dkg.SessionID) []byte {
	random := sha256.Sum256(append([]byte{byte(p.m.index)}, id[:]...))
	return random[:]
}

// deal makes a first message with the keys of the member.
func deal(p *puppet, era *roster, params *chilldkg.SessionParams, id dkg.SessionID) []byte {
	host := p.m.hostOf(era).Secret()
	m1, err := params.Deal(host[:], chilldkg.SessionID(id), p.dealing(id))
	if err != nil {
		panic(err) // the parameters name the member
	}
	return m1
}

// firstAttempt returns the parameters of a session if all members deal in it, as
// the size of a first message tells.
func (r *roster) firstAttempt(m1 []byte) *chilldkg.SessionParams {
	if params := r.params(); len(m1) == params.DealingSize() {
		return params
	}
	return nil
}

// signBroadcast signs a SEND.
func (p *puppet) signBroadcast(era *roster, topic string, hash echo.Hash) [64]byte {
	sig, err := p.m.hostOf(era).Sign(echoPreimage(era.scope.Context(), string(p.m.cfg.Self), topic, hash), [32]byte{byte(p.m.index)})
	if err != nil {
		panic(err)
	}
	return sig
}

// withholder takes what broadcasts bring and helps none of them on.
type withholder struct{ honest }

func (withholder) out(_ *puppet, l letter) []letter {
	if m, ok := parseEcho(l); ok && (m.kind == echoEcho || m.kind == echoReady || m.kind == echoPayload) {
		return nil
	}
	return []letter{l}
}

// complainer accuses an honest dealer in every session: in due form, with a proof
// that proves nothing.
type complainer struct {
	honest
	plan *plan
	done map[dkg.SessionID]bool
}

func newComplainer(aim *plan) *complainer {
	return &complainer{plan: aim, done: make(map[dkg.SessionID]bool)}
}

func (c *complainer) in(p *puppet, l letter) *letter {
	m, ok := parseEcho(l)
	victim := p.m.w.ids[c.plan.victim]
	if m.kind == echoSend && l.from == c.plan.victim {
		m.sender, m.hash = string(victim), echo.HashPayload(m.payload)
	}
	id, part, _ := dkg.ParseTopic(m.topic)
	if !ok || part != dkg.PartM1 || m.sender != string(victim) || !m.hasSig() || c.done[id] {
		return &l
	}
	if l.era.index(c.plan.victim) < 0 || l.era.index(p.m.index) < 0 { // another liar may replay to anybody
		return &l
	}
	c.done[id] = true
	forged := make([]byte, chilldkg.ComplaintSize)
	forged[3], forged[7] = byte(l.era.index(p.m.index)), byte(l.era.index(c.plan.victim))
	point := p.m.hostOf(l.era).Public()
	copy(forged[8:], point[:])
	forged[50] = 1
	payload := slices.Concat(forged, m.hash[:], m.sig[:])
	topic := dkg.Topic(id, dkg.PartComplaint)
	lie := echoMessage{kind: echoSend, topic: topic, payload: payload, sig: p.signBroadcast(l.era, topic, echo.HashPayload(payload))}
	for _, to := range l.era.places {
		p.say(letter{from: p.m.index, to: to, protocol: protocols.Echo, era: l.era, body: lie.encode(), delay: 1 + p.m.w.rng.Int64N(3_000)})
	}
	return &l
}

// voter accuses an honest member in every key generation, as soon as it deals.
type voter struct {
	honest
	plan *plan
}

func (v *voter) out(p *puppet, l letter) []letter {
	out := []letter{l}
	m, ok := parseEcho(l)
	_, part, _ := dkg.ParseTopic(m.topic)
	if !ok || m.kind != echoSend || part != dkg.PartM1 || l.era.index(v.plan.victim) < 0 {
		return out
	}
	w := p.m.w
	cmd := &treasury.Command{Author: l.era.index(p.m.index), Counter: uint64(w.now)}
	for _, k := range p.m.core.Keys() {
		word := append([]byte{wordAccuse}, k.Ceremony[:8]...)
		cmd.Ops = append(cmd.Ops, treasury.Say{Text: string(append(word, byte(l.era.index(v.plan.victim))))})
	}
	digest := cmd.Digest(l.era.log)
	var err error
	if cmd.Sig, err = p.m.hostOf(l.era).Sign(digest[:], [32]byte{}); err != nil || len(cmd.Ops) == 0 {
		return out
	}
	body := append([]byte{treasuryCommand}, cmd.Encode()...)
	for _, to := range l.era.places {
		out = append(out, letter{from: l.from, to: to, protocol: protocols.Treasury, era: l.era, body: body, delay: w.rng.Int64N(3_000)})
	}
	return out
}
