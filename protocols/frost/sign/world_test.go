package sign

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// A world is a simulated network of signing members. Links preserve the order of messages, as package acked does.
type world struct {
	*drivetest.World[*Machine, Event]
	rng   *rand.ChaCha8 // for the machines and the Byzantine members
	nodes []*node
	keys  []Key          // by member; Share is nil for members without one
	tune  func(*Machine) // adjusts each machine when it starts; may be nil
	trace [32]byte       // a running hash of all messages, faults and signatures

	sent, bytes int // messages on the network, and their length

	asked map[requestID][]Item
	// public nonce of an honest member -> process, coordinator and batch that it was made for
	made  map[string]string
	pubs  map[[32]byte][][]byte // the public nonces seen on the network, by hash
	signs map[[32]byte]*message // the SIGN messages seen on the network, by hash
	spent map[string][32]byte   // public nonces of an honest member -> the SIGN that they answered
	valid map[string]bool       // verified signatures, with their messages
}

type node struct {
	*drivetest.Node[*Machine]
	id       int
	tamper   func(to int, msg *message) []*message // what a hostile member sends instead
	signed   map[requestID][][]byte
	failed   map[requestID]string
	faults   []protocols.Fault
	sessions map[requestID]int // started as coordinator
	starts   int
}

// newWorld is a world with a Bitcoin key that all members share.
func newWorld(tb testing.TB, seed uint64, t, n int, tune func(*Machine)) *world {
	tb.Helper()
	return newKeyWorld(tb, seed, dealBitcoin(seed, t, n, all(n)), tune)
}

func newKeyWorld(tb testing.TB, seed uint64, keys []Key, tune func(*Machine)) *world {
	tb.Helper()
	var s [32]byte
	binary.BigEndian.PutUint64(s[:], seed)
	w := &world{
		World: drivetest.New[*Machine, Event](tb, seed, xslices.Map(all(len(keys)), name)...),
		rng:   rand.NewChaCha8(s),
		tune:  tune,
		keys:  keys,
		asked: make(map[requestID][]Item),
		made:  make(map[string]string),
		pubs:  make(map[[32]byte][][]byte),
		signs: make(map[[32]byte]*message),
		spent: make(map[string][32]byte),
		valid: make(map[string]bool),
	}

	w.Restore = w.startProcess
	w.Send = w.send
	w.Out = w.event
	w.Fault = func(i int, f protocols.Fault) {
		w.nodes[i].faults = append(w.nodes[i].faults, f)
		w.hash([]byte(f.Kind), []byte(f.Culprit))
	}

	for i, nd := range w.Nodes {
		w.nodes = append(w.nodes, &node{
			Node:     nd,
			id:       i,
			signed:   make(map[requestID][][]byte),
			failed:   make(map[requestID]string),
			sessions: make(map[requestID]int),
		})
	}
	for i := range keys {
		w.Start(i)
	}
	return w
}

// withTurnTime makes signers turn to the next coordinator after a fixed time. Config.Estimate can't do this, because
// its estimates are clamped and also determine the session timeout.
func withTurnTime(turn protocols.Time) func(*Machine) {
	return func(m *Machine) {
		m.timeouts = func(roundTrip protocols.Time) timeouts {
			return timeouts{session: defaultTimeouts(roundTrip).session, turn: turn}
		}
	}
}

// all returns the members 0 to n-1.
func all(n int) []int {
	var members []int
	for i := range n {
		members = append(members, i)
	}
	return members
}

func name(i int) protocols.NodeID { return protocols.NodeID(fmt.Sprintf("member-%03d", i)) }

// index is the inverse of name. It returns -1 for any other ID.
func index(member protocols.NodeID) int {
	var i int
	if _, err := fmt.Sscanf(string(member), "member-%d", &i); err != nil {
		return -1
	}
	return i
}

func (w *world) config(i int) Config {
	cfg := Config{
		Self:      name(i),
		Rand:      w.rng,
		Committee: [32]byte{1},
		Verify:    verifyHost,
		Sign:      func(p []byte) ([64]byte, error) { return [64]byte(hostSign(name(i), p)), nil },
	}
	for j := range w.keys {
		cfg.Members = append(cfg.Members, name(j))
	}
	return cfg
}

var (
	hostSign   = drivetest.Sign
	verifyHost = drivetest.Verify
)

func (w *world) startProcess(i int, _ []protocols.Record) (*Machine, effects) {
	w.Helper()
	w.nodes[i].starts++
	m, err := New(w.config(i))
	must.Do(w, err)
	if w.tune != nil {
		w.tune(m)
	}
	if w.keys[i].Share != nil {
		must.Do(w, m.AddKey(w.keys[i]))
	}
	return m, effects{}
}

// restart crashes and restarts a member, and informs the other members. It approves the given requests again, as a
// caller would from its disk.
func (w *world) restart(i int, approved ...requestID) {
	w.Stop(i)
	w.Start(i)
	for j, other := range w.nodes {
		if j != i && w.Up(j) {
			w.Do(j, other.M.Resync(w.Now, name(i)))
		}
	}
	for _, id := range approved {
		w.approve(i, id, w.asked[id])
	}
}

// cutOff drops all messages in flight from and to a member, and informs both ends.
func (w *world) cutOff(i int) {
	w.Lose(func(from, to int) bool { return from == i || to == i })
	for j, nd := range w.nodes {
		if j != i && w.Up(j) {
			w.Do(j, nd.M.Resync(w.Now, name(i)))
			w.Do(i, w.nodes[i].M.Resync(w.Now, name(j)))
		}
	}
}

func (w *world) send(i, to int, env protocols.Envelope) {
	w.Helper()
	w.hash([]byte(env.To), env.Body)
	msg, err := decode(bytes.Clone(env.Body))
	if err != nil || !bytes.Equal(msg.encode(), env.Body) {
		w.Fatalf("member %d sent a message that doesn't decode, or re-encodes differently: %v", i, err)
	}

	messages := []*message{&msg}
	if tamper := w.nodes[i].tamper; tamper != nil {
		messages = tamper(to, &msg)
	} else {
		w.watch(i, to, &msg)
	}

	for _, msg := range messages {
		body := msg.encode()
		w.sent++
		w.bytes += len(body)
		switch msg.kind {
		case kindReady:
			w.pubs[noncesHash(msg.list)] = msg.list
		case kindSign:
			w.signs[msg.hash()] = msg
		}
		w.Carry(i, to, body)
	}
}

func (w *world) event(i int, ev Event) {
	nd := w.nodes[i]
	switch ev := ev.(type) {
	case Signed:
		nd.signed[ev.Request] = ev.Signatures
		w.hash(ev.Signatures...)
	case Wanted:
		w.Do(i, nd.M.SendSignatures(w.Now, ev, nd.signed[ev.Request]))
	case Failed:
		nd.failed[ev.Request] = ev.Reason
	case Opened:
		nd.sessions[ev.Request]++
	}
}

// watch checks the rule that keeps shares secret: an honest member offers each pair of nonces to only one coordinator
// for one batch, and signs with it only once.
func (w *world) watch(from, to int, msg *message) {
	w.Helper()
	if _, measured := w.TB.(*testing.B); measured {
		return
	}

	switch msg.kind {
	case kindReady:
		for i, public := range msg.list {
			purpose := fmt.Sprint(from, w.nodes[from].starts, to, msg.batch, i)
			if before, known := w.made[string(public)]; known && before != purpose {
				w.Fatalf("member %d offered a pair of nonces twice", from)
			}
			w.made[string(public)] = purpose
		}
	case kindPSig:
		sign := w.signs[msg.ref]
		if sign == nil {
			w.Fatalf("member %d answered a SIGN that nobody sent", from)
		}

		pairs := fmt.Sprint(from, sign.ref)
		if before, used := w.spent[pairs]; used && before != msg.ref {
			w.Fatalf("member %d used a pair of nonces for two challenges", from)
		}
		w.spent[pairs] = msg.ref
		if st := w.statement(from, msg); st != nil && !verifyHost(name(from), st.preimage(), msg.attestation[:]) {
			w.Fatalf("member %d didn't attest to its partial signatures", from)
		}
	}
}

// statement returns the statement that the signer of a PSIG must attest to. It uses only the observed messages and the
// test's own items.
func (w *world) statement(signer int, msg *message) *statement {
	sign := w.signs[msg.ref]
	items := w.asked[msg.batch.request]
	if sign == nil || items == nil {
		return nil // the test itself plays the coordinator
	}

	key := w.nodes[signer].M.keys[w.keys[signer].ID]
	st := &statement{
		committee: [32]byte{1},
		signer:    name(signer),
		group:     key.group,
		batch:     msg.batch,
		signerIDs: sign.signers,
	}
	for i := range min(len(msg.list), len(sign.list)) {
		st.items = append(st.items, signedItem{
			item:      items[msg.batch.first+i],
			aggNonces: sign.list[i],
			nonce:     w.pubs[sign.ref][i],
			psig:      msg.list[i],
		})
	}
	return st
}

func (w *world) hash(parts ...[]byte) {
	w.trace = sha256.Sum256(append(w.trace[:], slices.Concat(parts...)...))
}

// approve has a member approve after a random delay.
func (w *world) approve(i int, id requestID, items []Item) {
	w.asked[id] = items
	w.After(w.Delay(i, i), i, func() { w.Do(i, w.nodes[i].M.Approve(w.Now, id, w.keys[i].ID, items, "")) })
}

func (w *world) approveAll(id requestID, items []Item) {
	for i := range w.nodes {
		if w.Up(i) && w.keys[i].Share != nil {
			w.approve(i, id, items)
		}
	}
}

// mustSign uses an independent verifier to check that the members have valid signatures. If no members are given, it
// checks all running honest participants.
func (w *world) mustSign(id requestID, members ...int) {
	w.Helper()
	if members == nil {
		for i, nd := range w.nodes {
			if w.Up(i) && nd.tamper == nil && w.keys[i].Share != nil {
				members = append(members, i)
			}
		}
	}

	items := w.asked[id]
	for _, i := range members {
		sigs := w.nodes[i].signed[id]
		if len(sigs) != len(items) {
			w.Fatalf("member %d has %d signatures, want %d; failed: %q",
				i, len(sigs), len(items), w.nodes[i].failed[id])
		}
		for j := 0; j < len(items); j += 1 + len(items)/20 {
			what := fmt.Sprint(items[j], sigs[j])
			if !w.valid[what] && !valid(w.keys[i], items[j], sigs[j]) {
				w.Fatalf("member %d: signature %d is invalid", i, j)
			}
			w.valid[what] = true
		}
	}
}

func (w *world) mustNotSign(id requestID) {
	w.Helper()
	for i, nd := range w.nodes {
		if nd.signed[id] != nil {
			w.Fatalf("member %d has a signature", i)
		}
	}
}

// mustBlame checks that the honest members blame exactly the given members, and that their proofs verify.
func (w *world) mustBlame(kind string, culprits ...int) {
	w.Helper()
	found := make(map[int]bool)
	for i, nd := range w.nodes {
		if nd.tamper != nil {
			continue
		}
		for _, f := range nd.faults {
			found[index(f.Culprit)] = true
			if f.Kind != kind || !slices.Contains(culprits, index(f.Culprit)) {
				w.Errorf("member %d blames %q: %s (%s)", i, f.Culprit, f.Kind, f.Detail)
			}
			if (f.Kind == FaultBadPartial) != (f.Proof != nil) {
				w.Errorf("%s with a proof of %d bytes", f.Kind, len(f.Proof))
			}
			if f.Proof != nil {
				w.mustProve(f)
			}
		}
	}

	if len(found) != len(culprits) {
		w.Errorf("%d members are blamed, want %v", len(found), culprits)
	}
}

func (w *world) mustNotBlame() {
	w.Helper()
	w.mustBlame("")
}

// mustProve verifies a proof as a third party would.
func (w *world) mustProve(f protocols.Fault) {
	w.Helper()
	c, err := verifyAndRecord(w.TB, f.Proof)
	if err != nil {
		w.Fatalf("proof against %q: %v", f.Culprit, err)
	}

	if c.Culprit != f.Culprit {
		w.Errorf("the proof convicts %q, want %q", c.Culprit, f.Culprit)
	}
	if want := publicKey(w.keys[index(f.Culprit)]); !bytes.Equal(c.PublicKey, want) {
		w.Errorf("the proof shows the key %x, want %x", c.PublicKey, want)
	}
	items := w.asked[c.Request]
	if c.Item >= len(items) || !bytes.Equal(c.Message, items[c.Item].Message) {
		w.Errorf("the proof shows the message %x, want item %d of the request", c.Message, c.Item)
	}
}

func (w *world) items(k int) []Item { return makeItems(w.keys, w.rng, k) }

// ranked returns the order of coordinators for the first batch of a request, as members.
func (w *world) ranked(id requestID) (members []int) {
	for i, k := range w.keys {
		if k.Share != nil {
			key := w.nodes[i].M.keys[k.ID]
			for _, place := range w.nodes[i].M.coordinators(id, key) {
				members = append(members, key.members[place])
			}
			return members
		}
	}
	return nil
}

// hurry speeds up some members' messages so that they end up in the first session.
func (w *world) hurry(members ...int) {
	slow := w.Delay
	w.Delay = func(from, to int) protocols.Time {
		if slices.Contains(members, from) {
			return 1
		}
		return 20 + slow(from, to)
	}
}

func reqID(b byte) requestID { return sha256.Sum256([]byte{b}) }

// mute drops all messages that a member sends.
func mute(int, *message) []*message { return nil }

// byzantine makes a member send modified partial signatures with a valid attestation. change rewrites a PSIG, or drops
// it by returning false.
func (w *world) byzantine(i int, change func(to int, msg *message) bool) func(int, *message) []*message {
	return func(to int, msg *message) []*message {
		if msg.kind == kindPSig {
			if !change(to, msg) {
				return nil
			}
			if st := w.statement(i, msg); st != nil {
				copy(msg.attestation[:], hostSign(name(i), st.preimage()))
			}
		}
		return []*message{msg}
	}
}

// flip changes one bit of a partial signature.
func flip(_ int, msg *message) bool {
	msg.list[0][9] ^= 1
	return true
}

func cloneItems(items []Item) []Item {
	out := slices.Clone(items)
	for i := range out {
		it := &out[i]
		it.Message = bytes.Clone(it.Message)
		it.Tweaks = slices.Clone(it.Tweaks)
		it.XOnly = slices.Clone(it.XOnly)
	}
	return out
}
