package sign

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// TestStockAgainstHostileCoordinators has members 0 and 2 use the nonces that member 1 has shown for any request, key
// and tweak, while its caller approves, prepares and cancels, and its jobs finish in any order.
func TestStockAgainstHostileCoordinators(t *testing.T) {
	fromStock := 0
	for seed := range level.Seeds(level.Pick(4, 20, 500)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			v := newStockVictim(t, seed)
			for range 600 {
				v.act()
				v.checkMemory()
			}
			fromStock += v.fromStock
		})
	}

	if fromStock == 0 {
		t.Error("no stock nonce was used")
	}
}

// stockVictimIndex is the only honest member of three.
const stockVictimIndex = 1

// A stockVictim drives one signer, and checks each partial signature that it sends.
type stockVictim struct {
	t      *testing.T
	random *rand.Rand
	m      *Machine
	now    protocols.Time
	jobs   []protocols.Job

	plans    map[requestID]requestPlan
	approved map[requestID]bool

	shown []shownNonce          // every nonce that the victim has sent, oldest first
	signs map[[32]byte]*message // the coordinators' SIGN messages, by hash
	spent map[string][32]byte   // the hash of the SIGN message that each nonce answered

	// fromStock counts the nonces that signed for a request other than the one they were shown for.
	fromStock int
}

// A requestPlan is what the victim's caller passes whenever it approves or prepares a request.
type requestPlan struct {
	key      Key
	items    []Item
	proposer int
}

type shownNonce struct {
	nonce   []byte
	request requestID
	to      int
}

func newStockVictim(t *testing.T, seed uint64) *stockVictim {
	w := newWorld(t, seed, 2, 3, nil)
	v := &stockVictim{
		t:        t,
		random:   rand.New(rand.NewPCG(seed, 2)),
		m:        must.Get(New(w.config(stockVictimIndex))),
		plans:    make(map[requestID]requestPlan),
		approved: make(map[requestID]bool),
		signs:    make(map[[32]byte]*message),
		spent:    make(map[string][32]byte),
	}
	if seed%2 == 0 {
		v.m.inlineLimit = 0 // Every computation becomes a job.
	}

	first := stocked(dealBitcoin(1, 2, 3, all(3)))[stockVictimIndex]
	second := stocked(dealBitcoin(2, 2, 3, all(3)))[stockVictimIndex]
	second.ID[0] ^= 0xff
	must.Do(t, v.m.AddKey(first))
	must.Do(t, v.m.AddKey(second))

	plans := []requestPlan{
		{key: first, items: w.items(1), proposer: 0},
		{key: first, items: w.items(1), proposer: 0},
		{key: first, items: w.items(1), proposer: 0},
		{key: first, items: w.items(1), proposer: 2},
		{key: first, items: w.items(1), proposer: 2},
		{key: second, items: w.items(1), proposer: 2},
		{key: second, items: w.items(1), proposer: 0},
		{key: second, items: w.items(2), proposer: 0},
	}
	for i, plan := range plans {
		item := &plan.items[0]
		for range v.random.IntN(3) {
			item.Tweaks = append(item.Tweaks, [32]byte{31: byte(1 + v.random.IntN(200))})
			item.XOnly = append(item.XOnly, v.random.IntN(2) == 0)
		}
		v.plans[reqID(byte(i))] = plan
	}
	return v
}

// act gives the victim one random input.
func (v *stockVictim) act() {
	id := reqID(byte(v.random.IntN(len(v.plans))))
	plan := v.plans[id]
	peer := 2 * v.random.IntN(2)

	switch percent := v.random.IntN(100); {
	case percent < 15:
		v.approved[id] = true
		v.carryOut(v.m.Approve(v.now, id, plan.key.ID, plan.items, name(plan.proposer)))
	case percent < 18:
		v.carryOut(v.m.Prepare(v.now, id, plan.key.ID, plan.items, name(plan.proposer)))
	case percent < 28:
		delete(v.approved, id)
		v.carryOut(v.m.Cancel(v.now, id))
	case percent < 29:
		v.m.DropStock()
	case percent < 30:
		v.carryOut(v.m.Resync(v.now, name(peer)))
	case percent < 31:
		v.carryOut(v.m.PeerDown(v.now, name(peer)))
		v.carryOut(v.m.PeerUp(v.now, name(peer)))
	case percent < 34:
		v.now += protocols.Time(v.random.IntN(20_000))
		v.carryOut(v.m.Tick(v.now))
	case percent < 40:
		need := message{kind: kindNeed, batch: batchID{request: id}}
		v.carryOut(v.m.Step(v.now, name(peer), need.encode()))
	case percent < 60 && len(v.jobs) > 0:
		v.finishJob(v.random.IntN(len(v.jobs)))
	case len(v.shown) > 0:
		v.demandSignature(peer, id)
	}
}

func (v *stockVictim) finishJob(i int) {
	job := v.jobs[i]
	v.jobs = slices.Delete(v.jobs, i, i+1)
	v.carryOut(v.m.Done(v.now, job.ID, job.Run()))
}

// demandSignature has a peer send a SIGN message for one of the last eight nonces, whatever it was shown for.
func (v *stockVictim) demandSignature(peer int, id requestID) {
	recent := v.shown[max(0, len(v.shown)-8):]
	nonce := recent[v.random.IntN(len(recent))].nonce
	aggregate := v.shown[v.random.IntN(len(v.shown))].nonce // any valid pair of points will do

	msg := &message{
		kind:    kindSign,
		batch:   batchID{request: id},
		ref:     noncesHash([][]byte{nonce}),
		signers: []int{min(peer, stockVictimIndex), max(peer, stockVictimIndex)},
		list:    [][]byte{aggregate},
	}
	v.signs[msg.hash()] = msg
	v.carryOut(v.m.Step(v.now, name(peer), msg.encode()))
}

func (v *stockVictim) carryOut(fx effects) {
	v.jobs = append(v.jobs, fx.Work...)
	for _, e := range fx.Send {
		msg := must.Get(decode(e.Body))
		switch {
		case msg.kind == kindReady && len(msg.list) == 1:
			v.shown = append(v.shown, shownNonce{nonce: msg.list[0], request: msg.batch.request, to: index(e.To)})
		case msg.kind == kindPSig:
			v.checkPSig(index(e.To), &msg)
		}
	}
}

func (v *stockVictim) checkPSig(to int, msg *message) {
	id := msg.batch.request
	sign := v.signs[msg.ref]
	isNamed := func(s shownNonce) bool { return noncesHash([][]byte{s.nonce}) == sign.ref }
	shown := v.shown[slices.IndexFunc(v.shown, isNamed)]
	plan, origin := v.plans[id], v.plans[shown.request]
	isFromStock := shown.request != id

	before, isSpent := v.spent[string(shown.nonce)]
	switch {
	case !v.approved[id]:
		v.t.Fatal("a partial signature has no approval")
	case isSpent && before != msg.ref:
		v.t.Fatal("a nonce signed twice")
	case shown.to != to || origin.key.ID != plan.key.ID:
		v.t.Fatal("a nonce signed for another coordinator or key")
	case isFromStock && (plan.proposer != to || origin.proposer != to):
		v.t.Fatal("a stock nonce signed for a coordinator that wasn't designated")
	}

	key := v.m.keys[plan.key.ID]
	signing := must.Get(key.open(sign.signers, must.Get(key.bind(plan.items)), sign.list))[0]
	if !signing.check(slices.Index(sign.signers, stockVictimIndex), shown.nonce, msg.list[0]) {
		v.t.Fatal("an attested partial signature is invalid, which would convict the signer")
	}

	v.spent[string(shown.nonce)] = msg.ref
	if isFromStock && !isSpent {
		v.fromStock++
	}
}

func (v *stockVictim) checkMemory() {
	for _, p := range v.m.peers {
		if limit := 2 * maxStock * len(v.m.keys); len(p.held) > limit {
			v.t.Fatalf("the victim holds %d nonces for a peer, want at most %d", len(p.held), limit)
		}
		if p.earlySize > maxEarly {
			v.t.Fatalf("the victim holds %d bytes of early messages, want at most %d", p.earlySize, maxEarly)
		}
	}
}
