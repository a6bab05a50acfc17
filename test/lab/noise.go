package main

import (
	"bytes"
	"crypto/ed25519"
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/flynn/noise"

	"github.com/frostfed/frostfed/protocols"
)

// check is the way in which an endpoint verifies a static key that it has received in a handshake.
type check int

const (
	checkNothing  check = iota
	checkMember         // the key belongs to somebody in the roster
	checkIntended       // the key belongs to the member that the session is for
)

// recipe is a way to make a channel out of Noise.
type recipe struct {
	pattern noise.HandshakePattern
	check   check
	// early puts a message into the first message of the handshake.
	early bool
	// live keeps one handshake state through bad messages, and implicit counts packets
	// as the library's own Encrypt and Decrypt do.
	live, implicit bool
	// For Ablate: no replay window; one that is moved before the tag is verified.
	noWindow, markFirst bool
}

var cipherSuite = noise.NewCipherSuite(noise.DH25519, noise.CipherChaChaPoly, noise.HashSHA256)

// Packets of these channels: kind u8 | session u32 | rest.
//
//	hello: number of the handshake message u8 | Noise handshake message
//	data:  counter u64 | ciphertext, with all before it as associated data
const (
	kindHello = 1
	kindData  = 2

	helloHeader = 1 + 4 + 1
	dataHeader  = 1 + 4 + 8
)

// Times of these channels in milliseconds.
const (
	helloAgain  = 1_000  // a handshake message is repeated, then after twice as long
	helloFresh  = 10_000 // and given up for a new handshake
	renewAfter  = 8_000  // a new handshake begins if a sending session receives nothing for this long
	maxAttempts = 8      // unfinished handshakes of one session number
)

// noiseNode is a member that uses one recipe with all of its peers.
type noiseNode struct {
	recipe recipe
	self   person
	roster map[string]card
	peers  map[string]*noisePeer
	order  []*noisePeer
	suite  noise.CipherSuite
	rng    *rand.ChaCha8
}

type noisePeer struct {
	n        *noiseNode
	name     string
	expected card // what this end believes to be the peer's keys
	asking   *attempt
	attempts []*attempt // begun by the peer
	sessions []*noiseSession
	current  *noiseSession
	waiting  [][]byte
	received protocols.Time // when a packet was last decrypted, or the session was created
	sent     protocols.Time // the first message since then; Never: none
}

// attempt is an unfinished handshake: its messages and its random seed. Any earlier state can be rebuilt from them, so
// an invalid message cannot corrupt the handshake.
type attempt struct {
	initiator bool
	session   uint32
	seed      [32]byte
	log       []step
	live      *noise.HandshakeState // used if recipe.live
	last      []byte                // packet that is repeated
	begun     protocols.Time
	next      protocols.Time
	wait      protocols.Time
	done      *noiseSession
}

type step struct {
	own     bool
	body    []byte
	payload []byte
}

type noiseSession struct {
	number     uint32
	seal, open *noise.CipherState // with the library's own counters
	sealAt     noise.Cipher       // with ours
	openAt     noise.Cipher
	counter    uint64
	window     window
	confirmed  bool
	hello      *attempt // the last handshake message is resent until a packet is decrypted
}

func newNoiseNode(r recipe, self person, directory map[string]card, rng *rand.ChaCha8) *noiseNode {
	n := &noiseNode{
		recipe: r, self: self, roster: directory, peers: map[string]*noisePeer{}, suite: cipherSuite, rng: rng,
	}
	for _, name := range slices.Sorted(maps.Keys(directory)) {
		if name == self.name {
			continue
		}
		p := &noisePeer{n: n, name: name, expected: directory[name], sent: protocols.Never}
		n.peers[name] = p
		n.order = append(n.order, p)
	}
	return n
}

// random is the seed of a new handshake.
func (n *noiseNode) random() (seed [32]byte) {
	n.rng.Read(seed[:])
	return seed
}

// knows reports whether the pattern requires one end to know the other end's static key in advance.
func (r recipe) knows(initiator bool) bool {
	if initiator {
		return slices.Contains(r.pattern.ResponderPreMessages, noise.MessagePatternS)
	}
	return slices.Contains(r.pattern.InitiatorPreMessages, noise.MessagePatternS)
}

// carriesStatic reports whether handshake message i brings its sender's static key.
func (r recipe) carriesStatic(i int) bool {
	return slices.Contains(r.pattern.Messages[i], noise.MessagePatternS)
}

func (p *noisePeer) begin(initiator bool, session uint32) *attempt {
	return &attempt{initiator: initiator, session: session, seed: p.n.random()}
}

// state rebuilds the handshake state by replaying the logged messages.
func (p *noisePeer) state(a *attempt) *noise.HandshakeState {
	if p.n.recipe.live && a.live != nil {
		return a.live
	}
	cfg := noise.Config{
		CipherSuite: p.n.suite, Pattern: p.n.recipe.pattern, Initiator: a.initiator,
		Prologue: []byte("frostfed/lab/1"),
		Random:   rand.NewChaCha8(a.seed),
		StaticKeypair: noise.DHKey{
			Private: bytes.Clone(p.n.self.static[:]), Public: bytes.Clone(p.n.self.card.static[:]),
		},
	}
	if p.n.recipe.knows(a.initiator) {
		cfg.PeerStatic = bytes.Clone(p.expected.static[:])
	}
	hs, err := noise.NewHandshakeState(cfg)
	if err != nil {
		panic(err) // a recipe that the library does not know
	}
	for _, s := range a.log {
		if s.own {
			_, _, _, err = hs.WriteMessage(nil, s.payload)
		} else {
			_, _, _, err = hs.ReadMessage(nil, s.body)
		}
		if err != nil {
			panic(err) // it worked when it was logged
		}
	}
	a.live = hs
	return hs
}

// write makes the next handshake message, and the session if it is the last one.
func (p *noisePeer) write(now protocols.Time, a *attempt, message []byte) ([]byte, error) {
	i := len(a.log)
	var payload []byte
	if p.n.recipe.carriesStatic(i) && p.n.recipe.check != checkNothing &&
		!p.n.recipe.knows(false) && !p.n.recipe.knows(true) {
		payload = p.n.self.vouch() // as libp2p does: the identity key signs the static key
	}
	payload = append(payload, message...)
	hs := p.state(a)
	packet := binary.BigEndian.AppendUint32([]byte{kindHello}, a.session)
	packet = append(packet, byte(i))
	packet, there, back, err := hs.WriteMessage(packet, payload)
	if err != nil {
		return nil, err
	}
	a.log = append(a.log, step{own: true, payload: payload})
	a.last = packet
	a.begun = now
	a.wait = helloAgain
	a.next = now + helloAgain
	if there != nil {
		p.open(now, a, there, back)
	}
	return packet, nil
}

// read processes a handshake message. A rejected message changes nothing, unless recipe.live is set.
func (p *noisePeer) read(now protocols.Time, a *attempt, body []byte) (early []byte, ok bool) {
	i := len(a.log)
	hs := p.state(a)
	payload, there, back, err := hs.ReadMessage(nil, body)
	if err != nil {
		return nil, false
	}
	if p.n.recipe.carriesStatic(i) && !p.n.recipe.knows(a.initiator) {
		rest, accepted := p.accept(hs.PeerStatic(), payload)
		if !accepted {
			return nil, false
		}
		payload = rest
	}
	a.log = append(a.log, step{body: bytes.Clone(body)})
	if there != nil {
		p.open(now, a, there, back)
	}
	return payload, true
}

// accept verifies a static key that was received in the handshake.
func (p *noisePeer) accept(static, payload []byte) (rest []byte, ok bool) {
	if p.n.recipe.check == checkNothing {
		return payload, true
	}
	if p.n.recipe.knows(true) || p.n.recipe.knows(false) { // IK: static keys are in the roster
		if p.n.recipe.check == checkIntended {
			return payload, bytes.Equal(static, p.expected.static[:])
		}
		for _, c := range p.n.roster {
			ok = ok || bytes.Equal(static, c.static[:])
		}
		return payload, ok
	}
	identity, rest, ok := vouched(static, payload)
	if !ok {
		return nil, false
	}
	if p.n.recipe.check == checkIntended {
		return rest, identity == p.expected.identity
	}
	for _, c := range p.n.roster {
		if identity == c.identity {
			return rest, true
		}
	}
	return nil, false
}

const vouchTag = "frostfed-lab-static-key:"

func (s person) vouch() []byte {
	signed := ed25519.Sign(s.identity, append([]byte(vouchTag), s.card.static[:]...))
	return append(bytes.Clone(s.card.identity[:]), signed...)
}

func vouched(static, payload []byte) (identity [32]byte, rest []byte, ok bool) {
	if len(payload) < 32+ed25519.SignatureSize {
		return identity, nil, false
	}
	copy(identity[:], payload)
	signature := payload[32 : 32+ed25519.SignatureSize]
	ok = ed25519.Verify(identity[:], append([]byte(vouchTag), static...), signature)
	return identity, payload[32+ed25519.SignatureSize:], ok
}

// open creates the session of a finished handshake. The sender of the last handshake message has no confirmation yet
// that its peer has the session.
func (p *noisePeer) open(now protocols.Time, a *attempt, there, back *noise.CipherState) {
	s := &noiseSession{number: a.session, seal: there, open: back, hello: a}
	if !a.initiator {
		s.seal, s.open = back, there
	}
	if !p.n.recipe.implicit {
		s.sealAt, s.openAt = s.seal.Cipher(), s.open.Cipher()
	}
	a.done = s
	// In a two-message handshake, the responder may have answered a replay.
	s.confirmed = a.initiator || len(p.n.recipe.pattern.Messages) == 3
	p.sessions = append(p.sessions, s)
	if len(p.sessions) > maxAttempts {
		p.sessions = p.sessions[1:]
	}
	if s.confirmed || p.n.recipe.implicit {
		p.current = s
	}
	p.received, p.sent = now, protocols.Never
}

func (n *noiseNode) send(now protocols.Time, to string, message []byte, try int) (out effects) {
	p := n.peers[to]
	if p == nil {
		return out
	}
	if p.current == nil {
		if p.asking != nil {
			p.hold(message)
			return out
		}
		if !n.recipe.early {
			p.hold(message)
			message = nil
		}
		p.ask(now, message, &out)
		return out
	}
	if p.sent == protocols.Never {
		p.sent = now
	}
	if !n.recipe.implicit && now-max(p.sent, p.received) >= renewAfter && p.asking == nil {
		p.ask(now, nil, &out)
	}
	out.packets = append(out.packets, packet{n.self.name, to, p.current.encrypt(message), try})
	return out
}

func (p *noisePeer) hold(message []byte) {
	p.waiting = append(p.waiting, message)
	if len(p.waiting) > 32 {
		p.waiting = p.waiting[1:]
	}
}

func (p *noisePeer) ask(now protocols.Time, early []byte, out *effects) {
	seed := p.n.random()
	p.asking = p.begin(true, binary.BigEndian.Uint32(seed[:]))
	first, err := p.write(now, p.asking, early)
	if err != nil {
		p.asking = nil
		return // an impostor that lacks the required keys
	}
	out.packets = append(out.packets, packet{p.n.self.name, p.name, first, 0})
}

func (s *noiseSession) encrypt(message []byte) []byte {
	head := binary.BigEndian.AppendUint32([]byte{kindData}, s.number)
	head = binary.BigEndian.AppendUint64(head, s.counter)
	counter := s.counter
	s.counter++
	if s.sealAt != nil {
		return s.sealAt.Encrypt(head, counter, head, message)
	}
	body, err := s.seal.Encrypt(head, head, message)
	if err != nil {
		panic(err) // after 2^64 packets
	}
	return body
}

func (n *noiseNode) step(now protocols.Time, from string, raw []byte) (out effects) {
	p := n.peers[from]
	if p == nil || len(raw) < helloHeader {
		return out
	}
	session := binary.BigEndian.Uint32(raw[1:])
	switch {
	case raw[0] == kindHello:
		p.hello(now, session, int(raw[5]), raw[helloHeader:], &out)
	case raw[0] == kindData && len(raw) >= dataHeader:
		p.data(now, session, raw, &out)
	}
	if p.current != nil {
		held := p.waiting
		p.waiting = nil
		for _, m := range held {
			out.add(n.send(now, from, m, 0))
		}
	}
	return out
}

func (p *noisePeer) hello(now protocols.Time, session uint32, i int, body []byte, out *effects) {
	reply := func(a *attempt) {
		if len(a.log) < len(p.n.recipe.pattern.Messages) {
			next, err := p.write(now, a, nil)
			if err != nil {
				return
			}
			out.packets = append(out.packets, packet{p.n.self.name, p.name, next, 0})
		}
	}
	switch {
	case i == 0:
		for _, a := range p.attempts {
			if a.session == session && bytes.Equal(a.log[0].body, body) { // again: the answer was lost
				if a.last != nil {
					out.packets = append(out.packets, packet{p.n.self.name, p.name, a.last, 1})
				}
				return
			}
		}
		a := p.begin(false, session)
		early, ok := p.read(now, a, body)
		if !ok {
			return
		}
		p.attempts = append(p.attempts, a)
		if len(p.attempts) > maxAttempts {
			p.attempts = p.attempts[1:]
		}
		if len(early) > 0 {
			out.opened = append(out.opened, opened{p.name, early})
		}
		reply(a)
	case i == 1 && p.asking != nil && p.asking.session == session && len(p.asking.log) == 1:
		a := p.asking
		if _, ok := p.read(now, a, body); ok {
			p.asking = nil
			reply(a)
		}
	case i == 2:
		for _, a := range p.attempts {
			if a.session == session && len(a.log) == 2 && a.done == nil {
				if _, ok := p.read(now, a, body); ok {
					return
				}
			}
		}
	}
}

func (p *noisePeer) data(now protocols.Time, number uint32, raw []byte, out *effects) {
	for _, s := range slices.Backward(p.sessions) {
		if s.number != number {
			continue
		}
		head, body := raw[:dataHeader], raw[dataHeader:]
		counter := binary.BigEndian.Uint64(raw[5:])
		var plain []byte
		var err error
		if s.openAt != nil {
			if !p.n.recipe.noWindow && !s.window.fresh(counter) {
				return
			}
			if p.n.recipe.markFirst {
				s.window.mark(counter)
			}
			plain, err = s.openAt.Decrypt(nil, counter, head, body)
		} else {
			plain, err = s.open.Decrypt(nil, head, body)
		}
		if err != nil {
			continue
		}
		s.window.mark(counter)
		if !s.confirmed {
			s.confirmed = true
			p.current = s
		}
		s.hello = nil
		p.received, p.sent = now, protocols.Never
		if len(plain) > 0 {
			out.opened = append(out.opened, opened{p.name, plain})
		}
		return
	}
}

// tick repeats handshake messages that got no answer.
func (n *noiseNode) tick(now protocols.Time) (out effects) {
	for _, p := range n.order {
		if a := p.asking; a != nil && now >= a.next {
			if now >= a.begun+helloFresh && !n.recipe.live {
				p.ask(now, nil, &out)
			} else {
				a.repeat(now)
				out.packets = append(out.packets, packet{n.self.name, p.name, a.last, 1})
			}
		}
		// The third handshake message gets no response. The first data packet confirms it.
		if s := p.current; s != nil && s.hello != nil && s.hello.initiator &&
			len(s.hello.log) == 3 && now >= s.hello.next {
			s.hello.repeat(now)
			out.packets = append(out.packets, packet{n.self.name, p.name, s.hello.last, 1})
		}
	}
	return out
}

func (a *attempt) repeat(now protocols.Time) {
	a.wait *= 2
	a.next = now + a.wait
}

func (n *noiseNode) deadline() protocols.Time {
	d := protocols.Never
	for _, p := range n.order {
		if p.asking != nil {
			d = min(d, p.asking.next)
		}
		if s := p.current; s != nil && s.hello != nil && s.hello.initiator && len(s.hello.log) == 3 {
			d = min(d, s.hello.next)
		}
	}
	return d
}

// window remembers the last 64 counters of a session.
type window struct {
	next uint64 // one above the greatest
	seen uint64 // bit i: next-1-i
}

func (w *window) fresh(counter uint64) bool {
	if counter >= w.next {
		return true
	}
	back := w.next - 1 - counter
	return back < 64 && w.seen&(1<<back) == 0
}

func (w *window) mark(counter uint64) {
	switch {
	case counter >= w.next:
		w.seen = w.seen<<min(counter+1-w.next, 64) | 1
		w.next = counter + 1
	case w.next-1-counter < 64:
		w.seen |= 1 << (w.next - 1 - counter)
	}
}
