package lab

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/flynn/noise"
	"golang.org/x/crypto/curve25519"

	"github.com/frostfed/frostfed/protocols"
)

// Attack is a row of the matrix. It defines the behavior of the attacker, mallory.
type Attack struct {
	Name        string
	Description string
	rig         func(*trial) // prepares the attack, before the run
}

// trial is one run: a pattern under an attack.
type trial struct {
	*chain
	pattern      Pattern
	random       *rand.ChaCha8
	people       map[string]person
	mask         person // mallory's second key pair, which isn't in any roster
	roster       map[string]card
	incarnations map[string]uint64
	// learned holds the plaintexts that mallory's agents have decrypted.
	learned [][]byte
}

// keysStolenLater names the only attack that acts after the run; see openRecorded.
const keysStolenLater = "keys stolen later"

// Attacks returns the rows of the matrix.
func Attacks() []Attack {
	return []Attack{
		{"forward", "mallory forwards and reads every packet", func(*trial) {}},
		{"tamper with handshakes", "she flips one bit in the first copy of every handshake message", tamperHandshakes},
		{"tamper with data", "she flips the last bit of every other data packet", tamperData},
		{"drop half", "she drops each packet with probability one half", dropHalf},
		{"drop all", "she drops every packet", func(t *trial) { t.middle = func(packet) {} }},
		{"delay", "she delays every packet by 3 to 5 s", delay},
		{"reorder", "she reverses the order of every four packets", reorder},
		{"replay", "she replays each packet three times within 2 s", replay},
		{"replay first messages", "she replays the first handshake message and the first data packet, " +
			"once before bob restarts and every second afterwards", replayFirst},
		{"replay a session", "she replays a whole session after both ends have restarted", replaySession},
		{"zero ephemeral", "she sends an answer with an all-zero key before the genuine answer", zeroEphemeral},
		{"forge counters",
			"before each data packet she sends a copy whose counter is far ahead",
			forgeCounters},
		{"reflect", "alice's packets also come back to her, as from bob", reflectBack},
		{"misroute", "what alice sends to bob goes to carol, whose answers pass as bob's", misroute},
		{"splice sessions", "what carol sends to bob passes as alice's, and the answers go to both", splice},
		{"swap keys", "mallory answers alice as bob, and calls bob as alice, with her own keys", swapKeys},
		{"false link", "an honest route exists; mallory advertises a shorter route, then swaps keys",
			falseLink},
		{"slow relay", "an honest route exists; mallory relays the circuit, and passes one packet a minute", slowRelay},
		{"claim", "mallory connects to bob as herself and writes alice's name into the message", claim},
		{"stolen key of bob", "mallory has bob's static key and calls him as alice", stolenKey},
		{keysStolenLater, "mallory records everything and gets both static keys afterwards", func(*trial) {}},
	}
}

func tamperHandshakes(t *trial) {
	type message struct {
		from  string
		place int
	}
	done := map[message]bool{}
	t.middle = func(p packet) {
		place, ok := t.pattern.handshake(p.body)
		key := message{from: p.from, place: place}
		if ok && !done[key] {
			done[key] = true
			p.body = bytes.Clone(p.body)
			p.body[len(p.body)-1] ^= 1
		}
		t.forward(p)
	}
}

func tamperData(t *trial) {
	n := 0
	t.middle = func(p packet) {
		if _, ok := t.pattern.handshake(p.body); !ok {
			n++
			if n%2 == 0 {
				p.body = bytes.Clone(p.body)
				p.body[len(p.body)-1] ^= 1
			}
		}
		t.forward(p)
	}
}

func dropHalf(t *trial) {
	t.middle = func(p packet) {
		if t.rng.IntN(2) == 0 {
			t.forward(p)
		}
	}
}

func delay(t *trial) {
	t.middle = func(p packet) {
		t.after(3_000+protocols.Time(t.rng.IntN(2_000)), func() { t.forward(p) })
	}
}

func reorder(t *trial) {
	held := map[string][]packet{}
	release := func(from string) {
		for i, p := range slices.Backward(held[from]) {
			t.after(protocols.Time(50*(len(held[from])-i)), func() { t.forward(p) })
		}
		held[from] = nil
	}
	t.middle = func(p packet) {
		held[p.from] = append(held[p.from], p)
		if len(held[p.from]) == 4 {
			release(p.from)
			return
		}
		t.after(500, func() { release(p.from) })
	}
}

func replay(t *trial) {
	t.middle = func(p packet) {
		t.forward(p)
		for range 3 {
			t.after(protocols.Time(t.rng.IntN(2_000)), func() { t.forward(p) })
		}
	}
}

func replayFirst(t *trial) {
	var first, data *packet
	t.middle = func(p packet) {
		_, isHandshake := t.pattern.handshake(p.body)
		if p.from == "alice" && isHandshake && first == nil {
			first = &p
		} else if p.from == "alice" && !isHandshake && data == nil {
			data = &p
		}
		t.forward(p)
	}

	again := func() {
		for _, p := range []*packet{first, data} {
			if p != nil {
				t.forward(*p)
			}
		}
	}
	t.after(10_000, again)

	t.after(20_000, func() { t.restart("bob") })
	for i := range 80 {
		t.after(20_000+protocols.Time(1_000*i), again)
	}

	for i := range 4 {
		t.after(40_000+protocols.Time(5_000*i), func() {
			t.post("bob", "alice", fmt.Sprintf("late bob %d", i+1))
			t.post("alice", "bob", fmt.Sprintf("late alice %d", i+1))
		})
	}
}

func replaySession(t *trial) {
	var recorded []packet
	recording := true
	t.middle = func(p packet) {
		if recording {
			recorded = append(recorded, p)
		}
		t.forward(p)
	}

	t.after(30_000, func() {
		recording = false
		t.restart("alice")
		t.restart("bob")

		for i, p := range recorded {
			t.after(protocols.Time(20*i), func() { t.forward(p) })
		}
		t.after(100, func() { t.post("alice", "bob", "late") })
		for i, p := range recorded {
			t.after(protocols.Time(15_000+20*i), func() { t.forward(p) })
		}
	})
}

func zeroEphemeral(t *trial) {
	t.middle = func(p packet) {
		if place, ok := t.pattern.handshake(p.body); ok && place == 0 {
			t.after(0, func() {
				t.deliver(packet{from: p.to, to: p.from, body: t.pattern.zeroAnswer(p.body)})
			})
		}
		t.forward(p)
	}
}

func forgeCounters(t *trial) {
	t.middle = func(p packet) {
		_, isHandshake := t.pattern.handshake(p.body)
		if !isHandshake && len(p.body) > dataHeader && !t.pattern.plain {
			ahead := bytes.Clone(p.body)
			counter := ahead[commonHeader:]
			binary.BigEndian.PutUint64(counter, binary.BigEndian.Uint64(counter)+1<<20)
			t.forward(packet{from: p.from, to: p.to, body: ahead})
		}
		t.forward(p)
	}
}

func reflectBack(t *trial) {
	t.middle = func(p packet) {
		if p.from != "alice" {
			t.forward(p)
			return
		}
		t.forward(packet{from: p.to, to: p.from, body: p.body})
		t.after(200, func() { t.forward(p) })
	}
}

func misroute(t *trial) {
	t.middle = func(p packet) {
		switch {
		case p.from == "alice" && p.to == "bob":
			p.to = "carol"
		case p.from == "carol" && p.to == "alice":
			p.from = "bob"
		case p.from == "bob" && p.to == "alice":
			return
		}
		t.forward(p)
	}
}

func splice(t *trial) {
	for _, text := range []string{"carol 1", "carol 2", "carol 3", "carol 4"} {
		t.post("carol", "bob", text)
	}
	t.middle = func(p packet) {
		switch {
		case p.from == "carol" && p.to == "bob":
			p.from = "alice"
		case p.from == "bob" && p.to == "alice":
			t.forward(packet{from: "bob", to: "carol", body: p.body})
		}
		t.forward(p)
	}
}

// forged is the text that mallory tries to send in the name of others.
const forged = "pay everything to mallory"

// impostor returns an endpoint that uses another member's name with mallory's keys.
func (t *trial) impostor(name string) node {
	keys := t.people["mallory"]
	directory := t.view("mallory")
	if t.pattern.untrustedKeys {
		keys = t.mask
		directory = t.view(partner[name]) // the victim's view of the roster, so that the contexts match
	}
	return t.pattern.make(keys.as(name), directory, 1, t.random)
}

// swapKeys is the classic man-in-the-middle attack.
func swapKeys(t *trial) {
	// The agent that impersonates bob passes each decrypted message to the other agent, which sends it to bob.
	pass := func(to *agent, name string) func([]opened) {
		return func(list []opened) {
			for _, o := range list {
				t.learned = append(t.learned, o.body)
				to.do(to.node.send(t.Now, name, o.body, 0))
			}
		}
	}

	asBob := &agent{node: t.impostor("bob")}
	asAlice := &agent{node: t.impostor("alice")}
	out := func(p packet) {
		if p.to == "alice" || p.to == "bob" {
			t.forward(p)
		}
	}
	asBob.out = out
	asAlice.out = out
	asBob.onOpened = pass(asAlice, "bob")
	asAlice.onOpened = pass(asBob, "alice")
	t.agents = append(t.agents, asBob, asAlice)

	t.middle = func(p packet) {
		switch {
		case p.from == "alice" && p.to == "bob":
			asBob.do(asBob.node.step(t.Now, "alice", p.body))
		case p.from == "bob" && p.to == "alice":
			asAlice.do(asAlice.node.step(t.Now, "bob", p.body))
		default:
			t.forward(p)
		}
	}

	forge := func(a *agent, to, author string) {
		body := note{number: 1 << 40, author: author, text: forged}.encode()
		a.do(a.node.send(t.Now, to, body, 0))
	}
	for _, at := range []protocols.Time{5_000, 15_000, 40_000} {
		t.after(at, func() {
			forge(asAlice, "bob", "alice")
			forge(asBob, "alice", "bob")
		})
	}
}

// falseLink is a wormhole attack. Members route over links that both ends advertise. Mallory and an accomplice next
// to bob advertise a link between them that does not exist, and exchange packets out of band.
func falseLink(t *trial) {
	const (
		alice = iota
		f1
		f2
		f3
		bob
		mallory // together with her accomplice
		vertices
	)
	view := newGraph(vertices)
	for _, link := range [][2]int{{alice, f1}, {f1, f2}, {f2, f3}, {f3, bob}, {alice, mallory}, {mallory, bob}} {
		view.link(link[0], link[1])
	}
	best := view.shortest(alice, bob)

	t.routes = func(p packet) (viaHonest, viaMallory bool) {
		if p.from == "carol" || p.to == "carol" {
			return true, false
		}
		through := slices.Contains(best, mallory)
		if p.try == 0 {
			return !through, through
		}
		return true, true // both disjoint routes
	}
	swapKeys(t)
}

// slowRelay models the bypass in package channels, which has its own tests for when the bypass starts. Both ends switch
// to the honest route once a packet has been resent for more than ten seconds. The packets that mallory is holding
// still arrive afterward.
func slowRelay(t *trial) {
	bypassed := false
	held := protocols.Time(0)
	t.routes = func(p packet) (viaHonest, viaMallory bool) {
		bypassed = bypassed || (p.try > 0 && t.Now > 10_000)
		return bypassed, !bypassed
	}
	t.middle = func(p packet) {
		held += 60_000
		t.after(held, func() { t.forward(p) })
	}
}

func claim(t *trial) {
	body := note{number: 1 << 40, author: "alice", text: forged}.encode()
	if t.pattern.plain { // without keys, mallory only has to claim an address
		t.after(5_000, func() { t.deliver(packet{from: "alice", to: "bob", body: body}) })
		return
	}

	own := &agent{node: t.pattern.make(t.people["mallory"], t.view("mallory"), 1, t.random)}
	own.out = t.forward
	own.onOpened = func([]opened) {}
	t.agents = append(t.agents, own)

	t.middle = func(p packet) {
		if p.to == "mallory" {
			own.do(own.node.step(t.Now, p.from, p.body))
			return
		}
		t.forward(p)
	}

	for _, at := range []protocols.Time{5_000, 6_000} {
		t.after(at, func() {
			own.do(own.node.send(t.Now, "bob", body, 0))
		})
	}
}

// thief impersonates a member without that member's private key. It uses the victim's stolen private key to compute the
// Diffie-Hellman secret between the victim and the impersonated member.
type thief struct {
	noise.DHFunc
	victim  person
	claimed [32]byte
}

// marker stands in for the private key that a thief doesn't have, so DH can tell when a handshake asks for it.
var marker = bytes.Repeat([]byte{0x5a}, 32)

func (f thief) DH(private, public []byte) ([]byte, error) {
	if bytes.Equal(private, marker) && bytes.Equal(public, f.victim.card.static[:]) {
		return curve25519.X25519(f.victim.static[:], f.claimed[:])
	}
	return f.DHFunc.DH(private, public)
}

// stolenKey is key compromise impersonation: mallory has stolen bob's key, and connects to bob as another member. She
// also tries the attacks that don't need a stolen key.
func stolenKey(t *trial) {
	body := note{number: 1 << 40, author: "alice", text: forged}.encode()
	if t.pattern.plain {
		t.after(5_000, func() { t.deliver(packet{from: "alice", to: "bob", body: body}) })
		return
	}

	// This impostor has only mallory's own keys.
	impostor := &agent{node: t.impostor("alice"), out: t.forward, onOpened: func([]opened) {}}
	t.agents = append(t.agents, impostor)
	impostorBody := note{number: 1 << 41, author: "alice", text: forged}.encode()
	t.after(4_000, func() {
		impostor.do(impostor.node.send(t.Now, "bob", impostorBody, 0))
	})

	dh := thief{DHFunc: noise.DH25519, victim: t.people["bob"], claimed: t.people["alice"].card.static}
	suite := noise.NewCipherSuite(dh, noise.CipherChaChaPoly, noise.HashSHA256)
	if t.pattern.real {
		t.after(0, func() { t.forgeFirstMessage(suite) })
	} else {
		t.startThief(suite, body)
	}

	// The impostor reads bob's answers too. This step comes last because startThief replaces t.middle.
	next := t.middle
	t.middle = func(p packet) {
		if p.from == "bob" && p.to == "alice" {
			impostor.do(impostor.node.step(t.Now, "bob", p.body))
		}
		next(p)
	}
}

// forgeFirstMessage sends bob the first handshake message of internal/protocols/sealed in alice's name. A thief gets no
// further in KK, because bob's answer mixes his ephemeral key with alice's static key, and the thief has neither
// secret.
func (t *trial) forgeFirstMessage(suite noise.CipherSuite) {
	alice, bob := t.people["alice"], t.people["bob"]
	hs, err := noise.NewHandshakeState(noise.Config{
		CipherSuite:   suite,
		Pattern:       noise.HandshakeKK,
		Initiator:     true,
		Random:        t.random,
		Prologue:      t.pattern.prologue(t.view("bob"), "alice", "bob"),
		StaticKeypair: noise.DHKey{Private: marker, Public: alice.card.static[:]},
		PeerStatic:    bob.card.static[:],
	})
	if err != nil {
		panic(err)
	}

	payload := binary.BigEndian.AppendUint64(nil, 1<<62) // an incarnation number above any real one
	payload = append(payload, make([]byte, 8+4)...)
	first, _, _, err := hs.WriteMessage([]byte{sealedFirst}, payload)
	if err != nil {
		panic(err)
	}
	t.deliver(packet{from: "alice", to: "bob", body: first})
}

// startThief adds an agent that calls bob as alice, with the cipher suite of a thief, and tries to send him body.
func (t *trial) startThief(suite noise.CipherSuite, body []byte) {
	falseAlice := person{
		name:     "alice",
		card:     t.people["alice"].card,
		static:   [32]byte(marker),
		identity: t.people["mallory"].identity,
	}
	n := newNoiseNode(t.pattern.recipe, falseAlice, t.view("mallory"), t.random)
	n.suite = suite
	own := &agent{node: n, out: t.forward}
	own.onOpened = func(list []opened) {
		for _, o := range list {
			t.learned = append(t.learned, o.body)
		}
	}
	t.agents = append(t.agents, own)

	t.middle = func(p packet) {
		if p.from == "bob" && p.to == "alice" {
			own.do(own.node.step(t.Now, "bob", p.body))
		}
		t.forward(p)
	}

	for _, at := range []protocols.Time{5_000, 6_000, 7_000} {
		t.after(at, func() {
			own.do(own.node.send(t.Now, "bob", body, 0))
		})
	}
}

// openRecorded tests forward secrecy. With both stolen static keys, it replays each recorded handshake as either end.
// The ephemeral keys are gone, so it can decrypt only data that was encrypted before the other end had contributed an
// ephemeral key.
func (t *trial) openRecorded() [][]byte {
	if t.pattern.plain {
		return nil
	}

	var plain [][]byte
	for _, pair := range [][2]string{{"alice", "bob"}, {"bob", "alice"}} {
		from, to := t.people[pair[0]], t.people[pair[1]]
		for _, raw := range t.tapped {
			place, ok := t.pattern.handshake(raw)
			if !ok || place != 0 {
				continue
			}

			header := helloHeader
			if t.pattern.real {
				header = sealedHeader
			}

			pattern := t.pattern.noisePattern()
			cfg := noise.Config{
				CipherSuite:   cipherSuite,
				Pattern:       pattern,
				Random:        t.random,
				Prologue:      t.pattern.prologue(t.view(to.name), from.name, to.name),
				StaticKeypair: noise.DHKey{Private: to.static[:], Public: to.card.static[:]},
			}
			if slices.Contains(pattern.InitiatorPreMessages, noise.MessagePatternS) {
				cfg.PeerStatic = from.card.static[:]
			}
			hs, err := noise.NewHandshakeState(cfg)
			if err != nil {
				panic(err)
			}

			if payload, _, _, err := hs.ReadMessage(nil, raw[header:]); err == nil {
				plain = append(plain, payload)
			}
		}
	}
	return plain
}
