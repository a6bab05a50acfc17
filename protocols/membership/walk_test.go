package membership

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/module"
)

// A walk is a random history with every kind of operation in every phase. Now and then, a field is just off.
type walk struct {
	*bench
	*rand.Rand
	nodes  int
	gate   listGate
	escrow *fakeEscrow
	hold   error
}

func oneOf[T any](w *walk, values ...T) T { return values[w.IntN(len(values))] }

// near usually returns n, and sometimes a neighbor of n or 0.
func near[T uint32 | uint64](w *walk, n T) T {
	if w.IntN(8) > 0 {
		return n
	}
	return oneOf(w, n-1, n+1, 0)
}

// pick usually returns the number of a node in one of the lists, and sometimes that of any node.
func (w *walk) pick(lists ...nodes) int {
	list := oneOf(w, lists...)
	if len(list) == 0 || w.IntN(8) == 0 {
		return w.IntN(w.nodes)
	}
	return slices.Index(idsOf(firstCards(w.nodes)), oneOf(w, list...).ID)
}

func (w *walk) anyNode() int { return w.pick(w.m.members, w.m.members, w.m.pending, w.m.former) }

// about returns a message about a node, with the numbers that the state expects or nearly so.
func (w *walk) about(kind op, node int) message {
	msg := message{op: kind, node: idOf(node), committee: near(w, w.committee.Number)}
	msg.serial = near(w, w.m.SpareSerial(msg.node))
	if n := slices.Concat(w.m.members, w.m.pending, w.m.former).find(msg.node); n != nil {
		msg.admission = near(w, n.Admission)
	}
	return msg
}

// direct is what submit takes as the kind of a direct operation.
const direct module.Kind = 255

// submit sends a message, and sometimes damages it or changes its kind.
func (w *walk) submit(kind module.Kind, author int, msg message) {
	body := msg.encode()
	if w.IntN(40) == 0 {
		body = oneOf(w, nil, body[:len(body)-1], append(body, 0), []byte{0}, []byte{byte(opPromote + 1)})
	}
	if w.IntN(30) == 0 {
		kind = oneOf(w, module.Proposal, module.Observation, direct)
	}
	if kind == direct {
		_ = w.try(func() error { return w.m.Apply(w.bench, idOf(author), body) }) // Any result is allowed.
		return
	}

	motion := module.Motion{Kind: kind, Body: body}
	if kind == module.Proposal {
		motion.Author = idOf(author)
		if msg.op != opAdmit || w.IntN(16) == 0 {
			// Open the proposal, with any result. It's rarely done for admissions, since verifying a card is slow.
			_ = w.try(func() error { return w.m.Check(w.bench, motion) })
		}
		motion.ID = 1
		motion.Voters = w.committee.Members[w.IntN(2)*w.committee.MaxFaulty():]
	}
	w.tryMotion(motion)
}

func (w *walk) admitNode(node int, isSpare bool) {
	msg := w.about(opAdmit, node)
	msg.card = cardOf(node)
	if w.IntN(5) == 0 {
		msg.card = variantOf(node, w.IntN(5))
	}
	msg.spare = isSpare
	msg.node = ""
	if (!isSpare && w.IntN(2) == 0) || w.IntN(30) == 0 {
		msg.node = idOf(w.pick(w.m.members, w.m.members, w.m.members, w.m.pending, w.m.former))
	}
	w.submit(module.Proposal, w.pick(w.m.members), msg)
}

var variantCache = map[[2]int]*Card{}

// variantOf returns one of five other cards with a node's identity.
func variantOf(node, variant int) *Card {
	if card := variantCache[[2]int{node, variant}]; card != nil {
		return card
	}

	keys := keysOf(node)
	card := *cardOf(node)
	switch variant {
	case 0:
		card.Name = cardOf(node + 1).Name
	case 1:
		card.Issued = 0
	case 2:
		card.Issued = 2
		card.Addrs = nil
	case 3:
		keys.Host = keysOf(node + 1).Host
		card.Host = keys.Host.Public()
	case 4:
		card = *withRefund(node, "home")
	}
	variantCache[[2]int{node, variant}] = must.Get(card.sign(keys, zeros))
	return &card
}

func (w *walk) removeNode() {
	msg := w.about(opRemove, w.anyNode())
	left := w.m.Remaining(msg.node)
	msg.remaining = oneOf(w, left, left, left, left+1, left-1, 0, 255)
	msg.slash = w.IntN(3) == 0
	w.submit(module.Proposal, w.pick(w.m.members), msg)
}

func (w *walk) timeOut() {
	msg := w.about(opOverdue, w.pick(w.m.pending, w.m.pending, w.m.members))
	msg.reason = oneOf(w, Silent, Stalled, Unbonded, Unbonded, Reason(w.IntN(9)))
	w.submit(module.Observation, 0, msg)
}

func (w *walk) promoteSpare() {
	if w.m.isInSetupWithBonds() {
		return // No spare can have a bond yet.
	}
	msg := w.about(opPromote, w.pick(w.m.spares(), w.m.spares(), w.m.spares(), w.m.pending))
	if w.IntN(12) > 0 {
		msg.seat = idOf(w.pick(w.m.members))
	}
	w.submit(module.Observation, 0, msg)
}

var offenses = []string{
	"", evidence.KindBadDealing, echo.FaultEquivocation, sign.FaultBadPartial,
	dkg.FaultDealing, dkg.FaultShare, dkg.FaultComplaint, dkg.FaultSigned,
}

func (w *walk) prove() {
	culprit := w.anyNode()
	proof := w.proofAgainst(culprit)
	switch w.IntN(8) {
	case 0:
		proof.offense = oneOf(w, append(offenses, "theft", evidence.KindDoubleVotes)...)
	case 1:
		proof.node = oneOf(w, "", idOf(w.anyNode()))
	case 2:
		proof.evidence = oneOf(w, nil, proof.evidence[1:], append(proof.evidence, 0))
	}
	w.submit(direct, oneOf(w, culprit, w.anyNode(), w.anyNode(), w.anyNode()), proof)
}

func (w *walk) changeBond() {
	w.gate[idOf(w.pick(w.m.pending, w.m.pending, nil))] = w.IntN(3) > 0
	isBonded := func(id module.MemberID) bool { return w.gate[id] }
	w.escrow.unbonded = slices.DeleteFunc(idsOf(firstCards(w.nodes)), isBonded)
}

// actions returns the things that can happen within an entry.
func (w *walk) actions() []func() {
	return []func(){
		func() { w.admitNode(w.pick(nil, nil, w.m.former), false) },
		func() { w.admitNode(w.pick(nil, nil, w.m.former), true) },
		func() { w.admitNode(w.pick(w.m.pending), w.IntN(6) == 0) },
		w.promoteSpare,
		w.changeBond,
		w.removeNode,
		w.timeOut,
		w.prove,
		func() {
			node := w.anyNode()
			w.submit(direct, node, w.about(opLeave, node))
		},
		func() { w.m.Convict(w.bench, idOf(w.anyNode()), oneOf(w, offenses...)) },
		func() { w.submit(module.Proposal, w.pick(w.m.members), w.about(opRotate, 0)) },
		func() {
			w.submit(direct, w.anyNode(), message{op: opProbe})
			w.hold = oneOf(w, nil, nil, nil, stuckFunds())
			w.escrow.isClosed = w.IntN(6) == 0
		},
	}
}

// TestRandomOperationsKeepTheInvariants also checks that Check predicts Decide, and that a refusal has no effect (spec
// membership-2, membership-4, membership-5).
func TestRandomOperationsKeepTheInvariants(t *testing.T) {
	for seed := range level.Seeds(level.Pick(3, 15, 150)) {
		random := rand.New(rand.NewPCG(seed, 0))
		founders := []int{2, 3, 4, 4, 4, 5, 5, 6, 7, 7, 8, 10}[random.IntN(12)]
		w := &walk{
			bench:  newBenchInSetup(t, founders),
			Rand:   random,
			nodes:  founders + 3 + random.IntN(5),
			gate:   listGate{},
			escrow: new(fakeEscrow),
		}
		w.run()
	}
}

func (w *walk) run() {
	w.m.SetGate(oneOf[Gate](w, nil, w.gate, w.escrow, w.escrow))
	if w.IntN(4) > 0 {
		w.m.SetHold(func() error { return w.hold })
	}
	w.m.admissions = oneOf[uint64](w, 0, 0, 1<<8-2, 1<<32-2)
	w.m.spareSerial = w.m.admissions
	for range 1 + w.IntN(3*w.nodes) {
		w.changeBond()
	}

	// Each history has its own mix of actions, and its own pace.
	actions := w.actions()
	mix := slices.Concat(actions, actions[:5])
	for range 3 {
		mix = append(mix, slices.Repeat([]func(){oneOf(w, actions...)}, 4)...)
	}
	ceremonyLength := oneOf(w, 2, 4, 12)

	for range 100 {
		for range w.IntN(5) {
			oneOf(w, mix...)()
		}
		w.endEntry()
		w.wantInvariants()
		w.m.recordStanding(idOf(w.anyNode()))

		if w.IntN(10) == 0 {
			w.m.Ready(w.m.reconfiguration.Number + oneOf[uint64](w, 0, 1, 2) - 1)
		}
		if w.m.phase != idle && w.IntN(ceremonyLength) == 0 {
			w.complete()
		}
		w.slot += oneOf[uint64](w, 1, 1, 1, 1000, 1<<30)
	}
}
