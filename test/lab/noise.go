package lab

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

// check is how an endpoint verifies a static key that it receives in a handshake.
type check int

const (
	checkNothing  check = iota
	checkMember         // the key belongs to any member in the roster
	checkIntended       // the key belongs to the member that the session is for
)

// recipe describes how to build a channel from Noise.
type recipe struct {
	pattern noise.HandshakePattern
	check   check
	// early sends application data in the first handshake message.
	early bool
	// live keeps using the same handshake state after bad messages. implicit counts packets the way the library's
	// Encrypt and Decrypt do.
	live, implicit bool
}

// labPrologue is the Noise prologue of all recipes.
const labPrologue = "frostfed/lab/1"

var cipherSuite = noise.NewCipherSuite(noise.DH25519, noise.CipherChaChaPoly, noise.HashSHA256)

// Packets of these channels: kind u8 | session u32 | rest.
//
//	hello: number of the handshake message u8 | Noise handshake message
//	data:  counter u64 | ciphertext, with all before it as associated data
const (
	kindHello = 1
	kindData  = 2

	commonHeader = 1 + 4
	helloHeader  = commonHeader + 1
	dataHeader   = commonHeader + 8
)

// Channel timeouts in milliseconds.
const (
	helloAgain = 1_000  // until a handshake message is first resent; doubles each time
	helloFresh = 10_000 // until a handshake is abandoned for a new one
	renewAfter = 8_000  // a new handshake begins if a sending session receives nothing for this long
)

// Limits for each peer.
const (
	maxAttempts = 8  // handshakes started by the peer; also limits sessions
	maxWaiting  = 32 // messages waiting for a session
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

// noisePeer holds the handshakes and sessions of a node with one other member.
type noisePeer struct {
	n        *noiseNode
	name     string
	expected card       // what this end believes to be the peer's keys
	asking   *attempt   // started by this end and not yet answered
	attempts []*attempt // started by the peer
	sessions []*noiseSession
	current  *noiseSession  // the session for sending, if any
	waiting  [][]byte       // messages waiting for a session
	received protocols.Time // when a packet was last decrypted, or the session was created
	sent     protocols.Time // when the first message since then was sent, or Never
}

// attempt is an unfinished handshake: its messages and its random seed. Any earlier state can be rebuilt from them, so
// an invalid message cannot corrupt the handshake.
type attempt struct {
	initiator bool
	session   uint32
	seed      [32]byte
	log       []step
	live      *noise.HandshakeState // used if recipe.live
	last      []byte                // packet to resend
	begun     protocols.Time
	next      protocols.Time // when to resend last
	wait      protocols.Time // current resend interval
	done      *noiseSession
}

// A step is one message in the log of a handshake.
type step struct {
	own     bool   // whether this end sent it
	body    []byte // set for a received message
	payload []byte // set for a sent message
}

type noiseSession struct {
	number     uint32
	seal, open *noise.CipherState // use the library's implicit counters
	sealAt     noise.Cipher       // uses our explicit counters
	openAt     noise.Cipher
	counter    uint64
	window     window
	confirmed  bool
	hello      *attempt // the last handshake message is resent until a packet is decrypted
}

func newNoiseNode(r recipe, self person, directory map[string]card, rng *rand.ChaCha8) *noiseNode {
	n := &noiseNode{
		recipe: r,
		self:   self,
		roster: directory,
		peers:  map[string]*noisePeer{},
		suite:  cipherSuite,
		rng:    rng,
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

// random returns the seed for a new handshake.
func (n *noiseNode) random() [32]byte {
	var seed [32]byte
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

// usesKnownKeys reports whether either end knows the other's static key in advance, as in IK and KK but not in XX.
func (r recipe) usesKnownKeys() bool { return r.knows(true) || r.knows(false) }

// carriesStatic reports whether handshake message i contains its sender's static key.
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
		CipherSuite: p.n.suite,
		Pattern:     p.n.recipe.pattern,
		Initiator:   a.initiator,
		Prologue:    []byte(labPrologue),
		Random:      rand.NewChaCha8(a.seed),
		StaticKeypair: noise.DHKey{
			Private: bytes.Clone(p.n.self.static[:]),
			Public:  bytes.Clone(p.n.self.card.static[:]),
		},
	}
	if p.n.recipe.knows(a.initiator) {
		cfg.PeerStatic = bytes.Clone(p.expected.static[:])
	}
	hs, err := noise.NewHandshakeState(cfg)
	if err != nil {
		panic(err) // the library doesn't support this recipe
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

// write creates the next handshake message. After the last one, it also creates the session.
func (p *noisePeer) write(now protocols.Time, a *attempt, message []byte) ([]byte, error) {
	i := len(a.log)
	var payload []byte
	if p.n.recipe.carriesStatic(i) && p.n.recipe.check != checkNothing && !p.n.recipe.usesKnownKeys() {
		payload = p.n.self.signStatic() // as libp2p does: the identity key signs the static key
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

	if p.n.recipe.usesKnownKeys() { // IK: static keys are in the roster
		if p.n.recipe.check == checkIntended {
			return payload, bytes.Equal(static, p.expected.static[:])
		}
		for _, c := range p.n.roster {
			if bytes.Equal(static, c.static[:]) {
				return payload, true
			}
		}
		return payload, false
	}

	identity, rest, ok := verifyStatic(static, payload)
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

const staticKeyTag = "frostfed-lab-static-key:"

// signStatic returns the public identity key, followed by its signature on the static key.
func (s person) signStatic() []byte {
	signed := ed25519.Sign(s.identity, append([]byte(staticKeyTag), s.card.static[:]...))
	return append(bytes.Clone(s.card.identity[:]), signed...)
}

// verifyStatic checks the result of signStatic at the start of payload, and returns its signer and the bytes after it.
func verifyStatic(static, payload []byte) (identity [32]byte, rest []byte, ok bool) {
	if len(payload) < 32+ed25519.SignatureSize {
		return identity, nil, false
	}
	copy(identity[:], payload)
	signature := payload[32 : 32+ed25519.SignatureSize]
	ok = ed25519.Verify(identity[:], append([]byte(staticKeyTag), static...), signature)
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
	p.received = now
	p.sent = protocols.Never
}

func (n *noiseNode) send(now protocols.Time, to string, message []byte, try int) effects {
	var out effects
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
	unanswered := now-max(p.sent, p.received) >= renewAfter
	if !n.recipe.implicit && unanswered && p.asking == nil {
		p.ask(now, nil, &out)
	}
	p.emit(p.current.encrypt(message), try, &out)
	return out
}

// emit adds a packet for the peer to out.
func (p *noisePeer) emit(body []byte, try int, out *effects) {
	out.packets = append(out.packets, packet{from: p.n.self.name, to: p.name, body: body, try: try})
}

// hold queues a message until there's a session. If the queue is full, it drops the oldest message.
func (p *noisePeer) hold(message []byte) {
	p.waiting = append(p.waiting, message)
	if len(p.waiting) > maxWaiting {
		p.waiting = p.waiting[1:]
	}
}

// ask begins a handshake, with early as the data of its first message.
func (p *noisePeer) ask(now protocols.Time, early []byte, out *effects) {
	seed := p.n.random()
	p.asking = p.begin(true, binary.BigEndian.Uint32(seed[:]))
	first, err := p.write(now, p.asking, early)
	if err != nil {
		p.asking = nil
		return // an impostor without the required keys
	}
	p.emit(first, 0, out)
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

func (n *noiseNode) step(now protocols.Time, from string, raw []byte) effects {
	var out effects
	p := n.peers[from]
	if p == nil || len(raw) < helloHeader {
		return out
	}

	session := binary.BigEndian.Uint32(raw[1:])
	switch {
	case raw[0] == kindHello:
		p.hello(now, session, int(raw[commonHeader]), raw[helloHeader:], &out)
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

// hello processes message i of a handshake, counted from zero.
func (p *noisePeer) hello(now protocols.Time, session uint32, i int, body []byte, out *effects) {
	switch i {
	case 0:
		p.firstHello(now, session, body, out)

	case 1:
		a := p.asking
		if a == nil || a.session != session || len(a.log) != 1 {
			return
		}
		if _, ok := p.read(now, a, body); ok {
			p.asking = nil
			p.reply(now, a, out)
		}

	case 2:
		for _, a := range p.attempts {
			if a.session != session || len(a.log) != 2 || a.done != nil {
				continue
			}
			if _, ok := p.read(now, a, body); ok {
				return
			}
		}
	}
}

// firstHello responds to a handshake started by the peer.
func (p *noisePeer) firstHello(now protocols.Time, session uint32, body []byte, out *effects) {
	for _, a := range p.attempts {
		if a.session == session && bytes.Equal(a.log[0].body, body) { // a resend, so our response was lost
			if a.last != nil {
				p.emit(a.last, 1, out)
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
	p.reply(now, a, out)
}

// reply sends the next message of a handshake, unless the handshake is complete.
func (p *noisePeer) reply(now protocols.Time, a *attempt, out *effects) {
	if len(a.log) >= len(p.n.recipe.pattern.Messages) {
		return
	}
	next, err := p.write(now, a, nil)
	if err != nil {
		return
	}
	p.emit(next, 0, out)
}

// data decrypts a data packet, which also confirms its session.
func (p *noisePeer) data(now protocols.Time, number uint32, raw []byte, out *effects) {
	for _, s := range slices.Backward(p.sessions) {
		if s.number != number {
			continue
		}

		head, body := raw[:dataHeader], raw[dataHeader:]
		counter := binary.BigEndian.Uint64(raw[commonHeader:])
		var plain []byte
		var err error
		if s.openAt != nil {
			if !s.window.fresh(counter) {
				return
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
		p.received = now
		p.sent = protocols.Never
		if len(plain) > 0 {
			out.opened = append(out.opened, opened{p.name, plain})
		}
		return
	}
}

// tick resends unanswered handshake messages.
func (n *noiseNode) tick(now protocols.Time) effects {
	var out effects
	for _, p := range n.order {
		if a := p.asking; a != nil && now >= a.next {
			if now >= a.begun+helloFresh && !n.recipe.live {
				p.ask(now, nil, &out)
			} else {
				a.repeat(now)
				p.emit(a.last, 1, &out)
			}
		}
		if a := p.unconfirmed(); a != nil && now >= a.next {
			a.repeat(now)
			p.emit(a.last, 1, &out)
		}
	}
	return out
}

// unconfirmed returns the handshake whose third message this end must repeat, or nil. That message gets no response,
// so only the peer's first data packet shows that it has arrived.
func (p *noisePeer) unconfirmed() *attempt {
	if p.current == nil {
		return nil
	}
	a := p.current.hello
	if a == nil || !a.initiator || len(a.log) != 3 {
		return nil
	}
	return a
}

// repeat schedules the next resend, doubling the interval.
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
		if a := p.unconfirmed(); a != nil {
			d = min(d, a.next)
		}
	}
	return d
}

// windowSize is the number of bits in window.seen.
const windowSize = 64

// window remembers the last windowSize counters of a session.
type window struct {
	next uint64 // highest counter seen, plus one
	seen uint64 // bit i is set if counter next-1-i was seen
}

func (w *window) fresh(counter uint64) bool {
	if counter >= w.next {
		return true
	}
	back := w.next - 1 - counter
	return back < windowSize && w.seen&(1<<back) == 0
}

func (w *window) mark(counter uint64) {
	switch {
	case counter >= w.next:
		w.seen = w.seen<<min(counter+1-w.next, windowSize) | 1
		w.next = counter + 1
	case w.next-1-counter < windowSize:
		w.seen |= 1 << (w.next - 1 - counter)
	}
}
