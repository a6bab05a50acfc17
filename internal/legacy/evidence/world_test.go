//go:build legacy

package evidence

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/cryptobyte"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
)

// world is a federation of four that makes keys over real broadcast, signed with
// real host keys. One member may lie. It keeps what honest members sent and found.
type world struct {
	t       testing.TB
	charter *membership.Charter
	keys    []*memberkey.Keys // in order of the charter
	members []protocols.NodeID
	echo    []*echo.Machine
	dkg     []*dkg.Machine
	queue   []letter
	accused int // of lying in a key generation, by so many

	lie func(w *world, topic string, payload []byte) [][]byte // of the liar; several are equivocation

	broadcasts map[string]echo.Delivered // by sender and topic
	echoFrames [][]byte                  // of honest members
	faults     []protocols.Fault         // of honest members
}

type letter struct {
	to, from int
	body     []byte
}

const liar = 1

func newCharter(t testing.TB, name string) (*membership.Charter, []*memberkey.Keys) {
	t.Helper()
	byHost := make(map[[33]byte]*memberkey.Keys)
	var cards []*membership.Card
	for i, who := range []string{"alice", "bob", "carol", "dave"} {
		seed := sha256.Sum256(fmt.Appendf(nil, "member %d", i))
		keys, err := memberkey.Derive(seed[:], 0)
		if err != nil {
			t.Fatal(err)
		}
		card, err := membership.NewCard(keys, who, 1, nil, func() [32]byte { return [32]byte{1} })
		if err != nil {
			t.Fatal(err)
		}
		byHost[card.Host] = keys
		cards = append(cards, card)
	}
	charter, err := membership.NewCharter(name, "regtest", 3, cards)
	if err != nil {
		t.Fatal(err)
	}
	var keys []*memberkey.Keys
	for _, card := range charter.Cards {
		keys = append(keys, byHost[card.Host])
	}
	return charter, keys
}

func newWorld(t testing.TB, lie func(w *world, topic string, payload []byte) [][]byte) *world {
	t.Helper()
	w := &world{t: t, lie: lie, broadcasts: make(map[string]echo.Delivered)}
	w.charter, w.keys = newCharter(t, "pool")
	w.members = w.charter.Members()
	for i := range w.members {
		w.echo = append(w.echo, w.newEcho(i))
		m, err := dkg.New(dkg.Config{Self: w.members[i], Members: CharterScope(w.charter).KeyMembers(), HostSecret: w.keys[i].Host.Secret,
			Notary: CharterScope(w.charter).Notary()})
		if err != nil {
			t.Fatal(err)
		}
		w.dkg = append(w.dkg, m)
	}
	return w
}

func (w *world) sign(i int, preimage []byte) ([64]byte, error) {
	return w.keys[i].Host.Sign(preimage, sha256.Sum256(preimage))
}

func (w *world) newEcho(i int) *echo.Machine {
	m, err := echo.New(echo.Config{Federation: w.charter.ID(), Self: w.members[i], Members: w.members,
		Sign: func(p []byte) ([64]byte, error) { return w.sign(i, p) }, Verify: CharterScope(w.charter).Verify})
	if err != nil {
		w.t.Fatal(err)
	}
	return m
}

// ceremony makes a key among all, as far as the liar lets them.
func (w *world) ceremony(name string) {
	c := dkg.Ceremony{ID: sha256.Sum256([]byte(name)), T: 3, Label: name}
	for i, m := range w.dkg {
		w.fromDKG(i, m.Start(c))
	}
	for len(w.queue) > 0 {
		l := w.queue[0]
		w.queue = w.queue[1:]
		w.fromEcho(l.to, w.echo[l.to].Step(0, w.members[l.from], l.body))
	}
}

func (w *world) send(i int, out []protocols.Envelope) {
	for _, e := range out {
		w.queue = append(w.queue, letter{w.charter.Index(e.To), i, e.Body})
		if i != liar {
			w.echoFrames = append(w.echoFrames, e.Body)
		}
	}
}

func (w *world) note(i int, source Source, faults []protocols.Fault) {
	for _, f := range faults {
		if i != liar && f.Proof != nil {
			f.Detail = string(source)
			w.faults = append(w.faults, f)
		}
	}
}

func (w *world) fromEcho(i int, e echo.Effects) {
	w.send(i, e.Send)
	w.note(i, Echo, e.Faults)
	for _, d := range e.Out {
		if i != liar {
			w.broadcasts[string(d.Sender)+d.Topic] = d
		}
		w.fromDKG(i, w.dkg[i].Delivered(d.Sender, d.Topic, d.Payload, d.Signature))
	}
}

func (w *world) fromDKG(i int, e protocols.Effects[dkg.Event]) {
	w.note(i, DKG, e.Faults)
	for _, out := range e.Out {
		switch out := out.(type) {
		case dkg.Broadcast:
			w.broadcast(i, out)
		case dkg.Accused:
			if w.accused++; w.accused == len(w.members)-1 { // once by each honest member
				for k, m := range w.dkg {
					w.fromDKG(k, m.Exclude(out.CeremonyID, out.Guilty...))
				}
			}
		}
	}
	if w.dkg[i].Deadline() == 0 {
		w.fromDKG(i, w.dkg[i].Tick(0))
	}
	for _, job := range e.Work {
		w.fromDKG(i, w.dkg[i].Done(0, job.ID, job.Run()))
	}
}

func (w *world) broadcast(i int, b dkg.Broadcast) {
	payloads := [][]byte{b.Payload}
	if i == liar && w.lie != nil {
		payloads = w.lie(w, b.Topic, b.Payload)
	}
	for k, p := range payloads {
		m := w.echo[i]
		if k > 0 { // another machine of the same member knows nothing of the first
			m = w.newEcho(i)
		}
		e, err := m.Broadcast(0, b.Topic, p)
		if err != nil {
			w.t.Fatal(err)
		}
		w.fromEcho(i, e)
	}
}

// found returns one proof of each kind that honest members found, as evidence.
func (w *world) found() (out []*Evidence) {
	seen := make(map[string]bool)
	for _, f := range w.faults {
		if !seen[f.Kind] {
			seen[f.Kind] = true
			out = append(out, &Evidence{CharterScope(w.charter), Source(f.Detail[0]), f.Proof})
		}
	}
	return out
}

// Lies of the liar, by what they prove.
var lies = map[string]func(w *world, topic string, payload []byte) [][]byte{
	echo.FaultEquivocation: func(_ *world, _ string, p []byte) [][]byte { return [][]byte{p, append(bytes.Clone(p), 0)} },
	dkg.FaultFirstMessage: func(_ *world, topic string, p []byte) [][]byte {
		if !strings.HasSuffix(topic, "/m1") {
			return [][]byte{p}
		}
		p = bytes.Clone(p)
		p[len(p)-1] ^= 1
		return [][]byte{p}
	},
	dkg.FaultShare: func(w *world, topic string, p []byte) [][]byte {
		if !strings.HasSuffix(topic, "/m1") {
			return [][]byte{p}
		}
		return [][]byte{w.badDealing(topic)}
	},
	dkg.FaultComplaint: func(w *world, topic string, p []byte) [][]byte {
		id, part, _ := dkg.ParseTopic(topic)
		if part != dkg.PartM1 {
			return [][]byte{p}
		}
		e, err := w.echo[liar].Broadcast(0, dkg.Topic(id, dkg.PartComplaint), []byte("nonsense"))
		if err != nil {
			w.t.Fatal(err)
		}
		w.fromEcho(liar, e)
		return [][]byte{p}
	},
}

// badDealing is a first message of the liar, right in all that is public, with
// shares for other keys than the members'.
func (w *world) badDealing(topic string) []byte {
	id, _, _ := dkg.ParseTopic(topic)
	var keys [][]byte
	for i, card := range w.charter.Cards {
		host := card.Host
		if i != liar {
			secret := sha256.Sum256([]byte{byte(i)})
			host, _ = chilldkg.HostPubkeyGen(secret[:])
		}
		keys = append(keys, host[:])
	}
	params, err := chilldkg.NewSessionParams(keys, 3)
	if err != nil {
		w.t.Fatal(err)
	}
	host := w.keys[liar].Host.Secret()
	m1, err := params.Deal(host[:], chilldkg.SessionID(id), bytes.Repeat([]byte{7}, 32))
	if err != nil {
		w.t.Fatal(err)
	}
	return m1
}

// badPartial is a proof that a member vouched for nonsense: a partial signature of one, under a key that nobody has. The
// key is as its scheme encodes it, with n participants; nonces are those of all.
func (w *world) badPartial(i int, key []byte, n int, gathered []byte) *Evidence {
	tagged := func(tag string, parts ...[]byte) []byte { h := memberkey.Hash(tag, parts...); return h[:] }
	short := func(b *cryptobyte.Builder, v []byte) {
		b.AddUint8LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(v) })
	}
	var group, items, ask, st, proof cryptobyte.Builder
	group.AddBytes(make([]byte, 32))
	group.AddUint8(uint8(n))
	for place := range n {
		short(&group, []byte(w.members[i+place]))
	}
	group.AddBytes(key)
	id, lot, signers, nonce, psig := w.charter.ID(), make([]byte, 32+4), []byte{0, 1}[:n], gathered[:66], append(make([]byte, 31), 1)
	key = tagged("frostfed/v1/sign/group", group.BytesOrPanic())
	st.AddBytes(id[:])
	short(&st, []byte(w.members[i]))
	st.AddBytes(key)
	st.AddBytes(lot)
	short(&st, signers)
	st.AddUint8(1) // items
	st.AddUint24LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(make([]byte, 32)) })
	st.AddUint8(0) // tweaks
	st.AddUint16LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(gathered) })
	short(&st, nonce)
	st.AddBytes(psig)
	// What READY and SIGN would have said.
	items.AddBytes(slices.Concat(id[:], lot[:32], key))
	items.AddUint32(32)
	items.AddBytes(make([]byte, 32+1))
	ref := sha256.Sum256(nonce)
	ask.AddBytes(slices.Concat([]byte{3}, lot, ref[:]))
	short(&ask, signers)
	ask.AddUint8(1)
	ask.AddUint16LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(gathered) })
	ref = sha256.Sum256(ask.BytesOrPanic())
	const vouch = "frostfed/v1/sign/psig"
	sig, err := w.sign(i, append([]byte(vouch), tagged(vouch, []byte{byte(len(w.members[i]))}, []byte(w.members[i]),
		tagged("frostfed/v1/sign/items", items.BytesOrPanic()), ref[:], psig)...))
	if err != nil {
		w.t.Fatal(err)
	}
	proof.AddUint8(2)
	proof.AddBytes(sig[:])
	proof.AddUint24LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(group.BytesOrPanic()) })
	proof.AddBytes(st.BytesOrPanic())
	return &Evidence{CharterScope(w.charter), Sign, proof.BytesOrPanic()}
}

// badPartials are about a Bitcoin key and one outside Bitcoin.
func (w *world) badPartials(i int) (bitcoin, suite *Evidence) {
	var points [][]byte
	for _, text := range []string{"0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798",
		"02c6047f9441ed7d6d3045406e95c07cd85c778e4b8cef3ca7abac09b95c709ee5", "02f9308a019258c31049344f85f89d5229b531c845836f99b08601f113bce036f9",
		"02e493dbf1c10d80f3581e4904930b1404cc6c13900ee0758474fa94abe8c4cd13"} {
		point, _ := hex.DecodeString(text)
		points = append(points, point)
	}
	bitcoin = w.badPartial(i, slices.Concat([]byte{0, 1, 1}, points[0], points[0]), 1, slices.Concat(points[0], points[0]))
	suite = w.badPartial(i, slices.Concat([]byte{byte(rfc9591.Secp256k1), 2, 2}, points[1], points[2], points[3]), 2,
		slices.Concat(points[1], points[2], points[2], points[3]))
	return bitcoin, suite
}

// specimens are one piece of evidence of each kind, all against the liar. The work
// is done once; nobody changes what it returns.
var specimens = sync.OnceValue(func() map[string]*Evidence {
	t := new(testing.T)
	out := make(map[string]*Evidence)
	for kind, lie := range lies {
		w := newWorld(t, lie)
		w.ceremony("main")
		for _, e := range w.found() {
			if v, err := e.Verify(); err == nil && v.Kind == kind {
				out[kind] = e
			}
		}
	}
	w := newWorld(t, nil)
	out["sign_bad_partial"], out["sign_bad_partial_secp256k1"] = w.badPartials(liar)
	return out
})
