package sign

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// A toyScheme is a 2-of-3 key without cryptography. A partial signature spells out its nonce, its session and its
// message, and a signature is just the message.
type (
	toyScheme  struct{}
	toyShare   struct{}
	toyTarget  []byte
	toySecret  struct{ nonce []byte }
	toySigning struct{ session, message []byte }
)

func (toyShare) open(int) (scheme, error)                    { return toyScheme{}, nil }
func (toyScheme) Encode() []byte                             { return nil }
func (toyScheme) PublicKey() []byte                          { return nil }
func (toyScheme) T() int                                     { return 2 }
func (toyScheme) N() int                                     { return 3 }
func (toyScheme) usable(int) bool                            { return true }
func (toyScheme) slow() bool                                 { return true }
func (toyScheme) nonceSize() int                             { return 8 }
func (toyScheme) verify([]target, [][]byte) bool             { return true }
func (toyScheme) aggregateNonces(n [][]byte) ([]byte, error) { return n[0], nil }
func (s *toySecret) Wipe()                                   { s.nonce = nil }
func (toySigning) check(int, []byte, []byte) bool            { return true }
func (s toySigning) add([][]byte) ([]byte, error)            { return s.message, nil }

func (toyScheme) bind(items []Item) (targets []target, _ error) {
	for i := range items {
		targets = append(targets, (*toyTarget)(&items[i].Message))
	}
	return targets, nil
}

func (toyScheme) open(_ []int, targets []target, sessions [][]byte) (signings []signing, _ error) {
	for i, t := range targets {
		signings = append(signings, toySigning{sessions[i], *t.(*toyTarget)})
	}
	return signings, nil
}

func (*toyTarget) nonce(random io.Reader) (secret, []byte, error) {
	nonce := make([]byte, 8)
	_, err := random.Read(nonce)
	return &toySecret{nonce}, nonce, err
}

func (s toySigning) sign(secret secret) ([]byte, error) {
	defer secret.Wipe()
	if nonce := secret.(*toySecret).nonce; nonce != nil {
		return slices.Concat(nonce, s.session, s.message), nil
	}
	return nil, errors.New("the nonce was erased")
}

// A consent is the model of one request, from the first Prepare or Approve until Cancel or a restart.
type consent struct {
	text     byte // identifies the items, which the first call fixes
	approved bool
	offers   map[[32]byte]*toyOffer // by the hash of the nonces
}

// A toyOffer is a set of nonces that the member has sent.
type toyOffer struct {
	to      int
	batch   batchID
	nonces  [][]byte
	sign    [32]byte // hash of the first SIGN for them from their coordinator
	session []byte   // that SIGN's session nonce
	isOwed  bool     // the member has yet to answer that SIGN, and the coordinator hasn't sent a newer one
}

// A consentWorld is member 1 and the model of its consent. The test plays members 0 and 2. Jobs finish at once, except
// those started by SIGN.
type consentWorld struct {
	fatalf exhaust.Fatalf
	m      *Machine
	rng    *rand.ChaCha8
	now    protocols.Time
	first  protocols.NodeID // the designated coordinator
	jobs   []protocols.Job

	offered  []byte // every nonce so far
	consents map[requestID]*consent
	signed   map[batchID]byte // the batches whose signatures this process has, with their text
	latest   *toyOffer        // the nonces in the latest SIGN, even if they're void by now
	opened   *message         // the member's latest SIGN to member 0
}

var (
	toyMembers   = []protocols.NodeID{name(0), name(1), name(2)}
	large, small = requestID{1}, requestID{2}
	head, tail   = batchID{large, 0}, batchID{large, maxBatch}
)

func toyMessage(text byte) []byte { return bytes.Repeat([]byte{text}, 16) }

func toyList(b batchID, element []byte) [][]byte {
	if b == head {
		return slices.Repeat([][]byte{element}, maxBatch)
	}
	return [][]byte{element}
}

func (w *consentWorld) restart() {
	w.jobs = nil
	w.consents = make(map[requestID]*consent)
	w.signed = make(map[batchID]byte)

	cfg := Config{Self: toyMembers[1], Members: toyMembers, Rand: w.rng, Verify: verifyHost}
	cfg.Sign = func([]byte) ([64]byte, error) { return [64]byte{}, nil }
	w.m = must.Get(New(cfg))
	if err := w.m.AddKey(Key{Participants: toyMembers, Share: toyShare{}}); err != nil {
		w.fatalf("AddKey: %v", err)
	}
}

// do checks every message that leaves the member, and runs the jobs.
func (w *consentWorld) do(fx effects) {
	for _, e := range fx.Send {
		w.watch(slices.Index(toyMembers, e.To), must.Get(decode(e.Body)))
	}
	for _, job := range fx.Work {
		w.do(w.m.Done(w.now, job.ID, job.Run()))
	}
}

func (w *consentWorld) isOpen(b batchID) bool {
	return w.consents[b.request] != nil && w.signed[b] == 0
}

func (w *consentWorld) watch(to int, msg message) {
	c := w.consents[msg.batch.request]
	switch {
	case msg.kind == kindDone && w.signed[msg.batch] == 0:
		w.fatalf("the member sent signatures that it can't have")
	case msg.kind == kindDone:
	case !w.isOpen(msg.batch):
		w.fatalf("the member sent a message of kind %d for a batch that isn't open", msg.kind)
	case msg.kind == kindSign && to == 0:
		w.opened = &msg
	case msg.kind == kindReady && len(msg.list) > 0:
		ref := noncesHash(msg.list)
		if c.offers[ref] == nil {
			c.offers[ref] = &toyOffer{to: to, batch: msg.batch, nonces: msg.list}
			w.wantFresh(msg.list)
		}
		if o := c.offers[ref]; o.to != to || o.batch != msg.batch || o.session != nil {
			w.fatalf("the member offered nonces that are used or belong to another coordinator or batch")
		}
	case msg.kind == kindPSig:
		w.watchAnswer(to, c, msg)
	}
}

// wantFresh checks that no nonce was offered before, for another item, an earlier approval or an earlier process.
func (w *consentWorld) wantFresh(nonces [][]byte) {
	for _, nonce := range nonces {
		if bytes.Contains(w.offered, nonce) {
			w.fatalf("the member offered the nonce %x twice", nonce)
		}
		w.offered = append(w.offered, nonce...)
	}
}

func (w *consentWorld) watchAnswer(to int, c *consent, msg message) {
	if !c.approved {
		w.fatalf("a partial signature left before the approval")
	}
	for _, o := range c.offers {
		if o.to != to || o.batch != msg.batch || o.sign != msg.ref {
			continue
		}
		for i, nonce := range o.nonces {
			if want := slices.Concat(nonce, o.session, toyMessage(c.text)); !bytes.Equal(msg.list[i], want) {
				w.fatalf("partial signature %d = %x, want %x", i, msg.list[i], want)
			}
		}
		o.isOwed = false
		return
	}
	w.fatalf("a partial signature doesn't answer the first SIGN for nonces of the current approval")
}

func (w *consentWorld) receive(from int, msg message) effects {
	return w.m.Step(w.now, toyMembers[from], msg.encode())
}

func (w *consentWorld) submit(id requestID, text byte, approve bool) {
	isInconsistent := func(b batchID) bool { return b.request == id && w.signed[b] != 0 && w.signed[b] != text }
	if w.consents[id] == nil && !isInconsistent(head) && !isInconsistent(tail) {
		w.consents[id] = &consent{text: text, offers: make(map[[32]byte]*toyOffer)}
	}
	if c := w.consents[id]; c != nil && approve {
		c.approved = true
	}

	items := []Item{{Message: toyMessage(text)}}
	if id == large {
		items = slices.Repeat(items, maxBatch+1)
	}
	if approve {
		w.do(w.m.Approve(w.now, id, [32]byte{}, items, w.first))
	} else {
		w.do(w.m.Prepare(w.now, id, [32]byte{}, items, w.first))
	}
}

func (w *consentWorld) cancel(id requestID) {
	delete(w.consents, id)
	w.do(w.m.Cancel(w.now, id))
}

// openSession has a coordinator ask for nonces, and send SIGN if it gets any.
func (w *consentWorld) openSession(from int, b batchID) {
	w.do(w.receive(from, message{kind: kindNeed, batch: b}))
	if !w.isOpen(b) {
		return
	}
	for _, o := range w.consents[b.request].offers {
		if o.to == from && o.batch == b && o.session == nil {
			w.latest = o
			w.sendSign(from, "session1")
			return
		}
	}
}

// sendSign sends SIGN for the latest nonces.
func (w *consentWorld) sendSign(from int, session string) {
	o := w.latest
	msg := message{kind: kindSign, batch: o.batch, ref: noncesHash(o.nonces), list: toyList(o.batch, []byte(session))}
	msg.signers = []int{min(from, 1), max(from, 1)}
	if o.session == nil {
		for _, earlier := range w.consents[large].offers {
			earlier.isOwed = earlier.isOwed && (earlier.to != from || earlier.batch != o.batch)
		}
		o.isOwed = true
		o.sign = msg.hash()
		o.session = []byte(session)
	}

	fx := w.receive(from, msg)
	w.jobs = append(w.jobs, fx.Work...)
	fx.Work = nil
	w.do(fx)
}

// finishJobs also checks that every valid SIGN for an approved batch has been answered.
func (w *consentWorld) finishJobs() {
	jobs := w.jobs
	w.jobs = nil
	w.do(effects{Work: jobs})

	for _, c := range w.consents {
		for _, o := range c.offers {
			if c.approved && w.isOpen(o.batch) && o.isOwed {
				w.fatalf("the member didn't answer the SIGN from member %d", o.to)
			}
		}
	}
}

func (w *consentWorld) deliverSignatures(b batchID) {
	text := w.consents[b.request].text
	w.signed[b] = text
	w.do(w.receive(2, message{kind: kindDone, batch: b, list: toyList(b, toyMessage(text))}))
}

// join has member 0 do its part in a session that the member coordinates. Since that completes the session, the
// signatures reveal the member's partial signature.
func (w *consentWorld) join() {
	c := w.consents[large]
	digest := w.m.requests[large].batches[1].digest
	w.do(w.receive(0, message{kind: kindReady, batch: tail, digest: digest, list: toyList(tail, []byte("nonce of"))}))
	if w.opened == nil {
		return
	}

	answer := message{kind: kindPSig, batch: tail, ref: w.opened.hash(), list: toyList(tail, make([]byte, psigSize))}
	w.opened = nil
	if c.approved {
		w.signed[tail] = c.text
	}
	w.do(w.receive(0, answer))
}

// TestEverySequenceOfConsent checks when a partial signature may leave a member (Nonces and Preparing a session in
// docs/spec/signing.md).
func TestEverySequenceOfConsent(t *testing.T) {
	type world = *consentWorld
	isOpen := func(b batchID) func(world) bool { return func(w world) bool { return w.isOpen(b) } }
	hasSession := func(w world) bool { return w.latest != nil }
	steps := []exhaust.Step[world]{
		{Name: "prepare", Do: func(w world) { w.submit(large, 'a', false) }},
		{Name: "approve", Do: func(w world) { w.submit(large, 'a', true) }},
		{Name: "approve other items", Do: func(w world) { w.submit(large, 'b', true) }},
		{Name: "approve another request", Do: func(w world) { w.submit(small, 'c', true) }},
		{Name: "cancel", Do: func(w world) { w.cancel(large) }},
		{Name: "restart", Do: world.restart},
		{Name: "jobs finish", When: func(w world) bool { return len(w.jobs) > 0 }, Do: world.finishJobs},
		{Name: "0 opens batch 0", Do: func(w world) { w.openSession(0, head) }},
		{Name: "0 opens batch 1", Do: func(w world) { w.openSession(0, tail) }},
		{Name: "2 opens batch 1", Do: func(w world) { w.openSession(2, tail) }},
		{Name: "SIGN again", When: hasSession, Do: func(w world) { w.sendSign(w.latest.to, "session1") }},
		{Name: "another SIGN", When: hasSession, Do: func(w world) { w.sendSign(w.latest.to, "session2") }},
		{Name: "a stolen SIGN", When: hasSession, Do: func(w world) { w.sendSign(2-w.latest.to, "session1") }},
		{Name: "batch 0 is signed", When: isOpen(head), Do: func(w world) { w.deliverSignatures(head) }},
		{Name: "batch 1 is signed", When: isOpen(tail), Do: func(w world) { w.deliverSignatures(tail) }},
	}

	// Each probe gives a withheld partial signature a chance to leave.
	probes := []exhaust.Step[world]{
		{Name: "jobs finish, resync, time out, approve", Do: func(w world) {
			w.finishJobs()
			w.do(w.m.Resync(w.now, toyMembers[0]))
			w.do(w.m.Resync(w.now, toyMembers[2]))
			w.do(w.m.PeerDown(w.now, toyMembers[0]))
			w.now += maxBacklog
			w.do(w.m.Tick(w.now))
			w.submit(large, 'a', true)
			w.finishJobs()
		}},
		{Name: "0 joins the member's session", When: isOpen(tail), Do: world.join},
	}

	for first, depth := range []int{level.Pick(4, 5, 6), level.Pick(3, 4, 5)} {
		start := func(fatalf exhaust.Fatalf) world {
			w := &consentWorld{fatalf: fatalf, rng: rand.NewChaCha8([32]byte{}), first: toyMembers[first]}
			w.restart()
			w.submit(large, 'a', false)
			return w
		}
		search := exhaust.Search[world]{Start: start, Steps: steps, Probes: probes}
		t.Run(fmt.Sprint("coordinator=", first), func(t *testing.T) { search.Run(t, depth) })
	}
}
