package dkg

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/judge"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
)

func nodeID(i int) protocols.NodeID { return protocols.NodeID(fmt.Sprintf("node%d", i)) }

func hostSecret(i int) [32]byte { return sha256.Sum256(fmt.Append(nil, "host secret ", i)) }

// fakeSignature stands in for the signature that reliable broadcast puts on a payload.
func fakeSignature(sender protocols.NodeID, topic string, hash [32]byte) [64]byte {
	return sha512.Sum512(fmt.Appendf(nil, "%q %q %x", sender, topic, hash))
}

var testVerifier = BroadcastVerifier{
	Hash: sha256.Sum256,
	Verify: func(sender protocols.NodeID, topic string, hash [32]byte, sig []byte) bool {
		want := fakeSignature(sender, topic, hash)
		return bytes.Equal(sig, want[:])
	},
}

func member(i int) Member {
	secret := hostSecret(i)
	return Member{ID: nodeID(i), HostKey: must.Get(chilldkg.HostPubkeyGen(secret[:]))}
}

func testParams(suite Suite, n int) Params {
	params := Params{Ceremony: [32]byte{1}, Suite: suite, Threshold: protocols.Threshold(n)}
	for i := range n {
		params.Participants = append(params.Participants, member(i))
	}
	return params
}

// eachSuite runs a test for Bitcoin and for one RFC 9591 suite, since the machine treats all of those the same.
func eachSuite(t *testing.T, test func(t *testing.T, suite Suite)) {
	t.Run("bitcoin", func(t *testing.T) { test(t, Bitcoin) })
	t.Run("ed25519", func(t *testing.T) { test(t, rfc9591.Ed25519) })
}

// A ceremony runs n participants and one observer, which is the last node. Broadcast is ideal. The seed determines the
// order of deliveries and jobs.
type ceremony struct {
	testing.TB
	*session
	random  *rand.Rand
	nodes   []*node
	pending []func()
	sent    []message // all broadcasts so far

	// tamper returns what a participant broadcasts instead of a payload, or nil for silence.
	tamper func(sender int, p part, payload []byte) []byte
}

type node struct {
	*Machine
	faults    []protocols.Fault
	completed [][]byte
}

type message struct {
	sender  int
	part    part
	payload []byte
}

func newCeremony(tb testing.TB, params Params, seed uint64) *ceremony {
	c := &ceremony{TB: tb, session: must.Get(newSession(params)), random: rand.New(rand.NewPCG(seed, 0))}
	c.tamper = func(_ int, _ part, payload []byte) []byte { return payload }
	c.nodes = make([]*node, len(params.Participants)+1)
	for i := range c.nodes {
		c.start(i)
	}
	return c
}

// start starts or restarts a node, which then receives all earlier broadcasts.
func (c *ceremony) start(i int) {
	secret := func() [32]byte { return hostSecret(i) }
	m, e, err := New(Config{Params: c.Params, Self: nodeID(i), HostSecret: secret, Verifier: testVerifier})
	if err != nil {
		c.Fatalf("starting node %d: %v", i, err)
	}

	c.nodes[i] = &node{Machine: m}
	c.handle(i, e)
	for _, msg := range c.sent {
		c.deliver(i, msg)
	}
}

// later schedules an input for a node. A restart of that node cancels it.
func (c *ceremony) later(i int, input func(*node) Effects) {
	nd := c.nodes[i]
	c.pending = append(c.pending, func() {
		if c.nodes[i] == nd {
			c.handle(i, input(nd))
		}
	})
}

func (c *ceremony) handle(i int, e Effects) {
	c.nodes[i].faults = append(c.nodes[i].faults, e.Faults...)
	for _, job := range e.Work {
		c.later(i, func(nd *node) Effects { return nd.Done(job.ID, job.Run()) })
	}
	for _, event := range e.Out {
		switch event := event.(type) {
		case Completed:
			c.nodes[i].completed = append(c.nodes[i].completed, event.Record)
		case Broadcast:
			p := part(slices.Index(c.topics[:], event.Topic))
			if payload := c.tamper(i, p, event.Payload); payload != nil {
				c.broadcast(i, p, payload)
			}
		}
	}
}

func (c *ceremony) broadcast(sender int, p part, payload []byte) {
	if earlier := c.payload(sender, p); earlier != nil {
		if !bytes.Equal(earlier, payload) {
			c.Fatalf("node %d broadcast two different payloads as its %s", sender, partNames[p])
		}
		return
	}

	msg := message{sender: sender, part: p, payload: payload}
	c.sent = append(c.sent, msg)
	for i := range c.nodes {
		c.deliver(i, msg)
	}
}

func (c *ceremony) deliver(to int, msg message) {
	b := c.sign(msg.sender, msg.part, msg.payload)
	topic := c.topics[msg.part]
	c.later(to, func(nd *node) Effects { return nd.Delivered(nodeID(msg.sender), topic, b.payload, b.sig) })
}

func (c *ceremony) sign(sender int, p part, payload []byte) broadcast {
	return broadcast{payload: payload, sig: fakeSignature(nodeID(sender), c.topics[p], sha256.Sum256(payload))}
}

// payload returns what a participant has broadcast, or nil.
func (c *ceremony) payload(sender int, p part) []byte {
	return xslices.Find(c.sent, func(msg message) bool { return msg.sender == sender && msg.part == p }).payload
}

// step performs one pending delivery or job, and reports whether there was one.
func (c *ceremony) step() bool {
	if len(c.pending) == 0 {
		return false
	}
	i := c.random.IntN(len(c.pending))
	next := c.pending[i]
	c.pending = slices.Delete(c.pending, i, i+1)
	next()
	return true
}

func (c *ceremony) run() *ceremony {
	for c.step() {
	}
	return c
}

// replace makes one participant broadcast something else for one part.
func (c *ceremony) replace(cheat int, replaced part, with func(payload []byte) []byte) {
	next := c.tamper
	c.tamper = func(sender int, p part, payload []byte) []byte {
		if sender == cheat && p == replaced {
			return with(payload)
		}
		return next(sender, p, payload)
	}
}

func silence([]byte) []byte { return nil }

// wantRecord checks that every node has completed once with the same record, and returns that record.
func (c *ceremony) wantRecord() []byte {
	c.Helper()
	record := c.nodes[0].Record()
	for i, nd := range c.nodes {
		if len(nd.completed) != 1 || !bytes.Equal(nd.completed[0], record) || !bytes.Equal(nd.Record(), record) {
			c.Fatalf("node %d completed %d times, want once and with the record of node 0", i, len(nd.completed))
		}
		if waiting := nd.Waiting(); waiting != nil {
			c.Fatalf("node %d has the record but is waiting for %v, want nobody", i, waiting)
		}
	}
	return record
}

// wantBlocked checks that no node has a record, and that all wait for exactly the given participants.
func (c *ceremony) wantBlocked(by ...int) {
	c.Helper()
	for i, nd := range c.nodes {
		if got, want := nd.Waiting(), xslices.Map(by, nodeID); !slices.Equal(got, want) {
			c.Fatalf("node %d waits for %v, want %v", i, got, want)
		}
		if nd.Record() != nil {
			c.Fatalf("node %d has a record, want none", i)
		}
	}
}

// judge verifies a proof as an outsider would.
func (c *ceremony) judge(proof []byte) (Conviction, error) {
	return judgeProof(c.TB, c.Participants, true, proof)
}

// judgeProof calls VerifyProof, and records the result; see package judge.
func judgeProof(tb testing.TB, participants []Member, checksSignatures bool, proof []byte) (Conviction, error) {
	verifier := testVerifier
	if !checksSignatures {
		verifier.Verify = func(protocols.NodeID, string, [32]byte, []byte) bool { return true }
	}
	got, err := VerifyProof(participants, verifier, proof)
	setup := newSetup("dkg-proof", participants, fmt.Append(nil, checksSignatures))
	judge.Record(tb, setup, proof, err, got.Culprit, got.Kind)
	return got, err
}

// judgeRecord calls VerifyRecord, and records the result.
func judgeRecord(tb testing.TB, p Params, record []byte) (Key, error) {
	key, err := VerifyRecord(p, record)
	setup := newSetup("dkg-record", p.Participants, p.Ceremony[:], []byte{byte(p.Suite), byte(p.Threshold)})
	judge.Record(tb, setup, record, err, key.Public, key.PublicShares)
	return key, err
}

func newSetup(name string, participants []Member, params ...[]byte) recording.Setup {
	for _, p := range participants {
		params = append(params, []byte(p.ID), p.HostKey[:])
	}
	return recording.Setup{Name: name, Params: params}
}

// wantFault checks that every other node has reported exactly one fault, and whether an outsider accepts its proof.
func (c *ceremony) wantFault(culprit int, kind string, provable bool) {
	c.Helper()
	for i, nd := range c.nodes {
		if i == culprit {
			continue
		}
		if len(nd.faults) != 1 || nd.faults[0].Culprit != nodeID(culprit) || nd.faults[0].Kind != kind {
			c.Fatalf("node %d reported %+v, want one %s of node %d", i, nd.faults, kind, culprit)
		}

		proof := nd.faults[0].Proof
		got, err := c.judge(proof)
		want := Conviction{Culprit: nodeID(culprit), Kind: kind, Ceremony: c.Ceremony, Session: c.id}
		if provable && got != want {
			c.Fatalf("the proof of node %d shows %+v (%v), want %+v", i, got, err, want)
		}
		if !provable && proof != nil {
			c.Fatalf("node %d has a proof of %d bytes, want none", i, len(proof))
		}
	}
}

func (c *ceremony) wantNoFaults() {
	c.Helper()
	for i, nd := range c.nodes {
		if len(nd.faults) > 0 {
			c.Fatalf("node %d reported %+v, want no faults", i, nd.faults)
		}
	}
}
