package membership

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Erin and Frank start as spares. Grace starts as an outsider, without a bond.
const grace, nobody = 10, -1

func omit(list []int, node int) []int {
	return slices.DeleteFunc(slices.Clone(list), func(other int) bool { return other == node })
}

// An entrant is the model of a pending member.
type entrant struct {
	node, seat        int
	isSpare, wasSpare bool
	hasPassedGate     bool
}

// A change is the model of a motion.
type change struct {
	op         op
	node, seat int
	asSpare    bool

	// What the voters saw.
	committee, admission, serial, remaining int
}

// seatingModel restates rules membership-2, membership-4, membership-5, membership-10 and membership-11.
type seatingModel struct {
	committee int
	members   []int
	staying   []int // the members that aren't departing
	waiting   []int
	pending   []*entrant

	target        []int // nil unless a reconfiguration is running
	ceremony      uint64
	mustStartOver bool // a Rotate was decided, or a node in the target committee was dropped

	// By node. The model only cares whether one of these numbers has changed.
	admissions, serials [grace + 1]int
	lastSerial          int

	isUnbonded       [grace + 1]bool
	isHeld, isClosed bool
}

func (s *seatingModel) entrant(node int) *entrant {
	return xslices.Find(s.pending, func(e *entrant) bool { return e.node == node })
}

func (s *seatingModel) isActive(node int) bool {
	return slices.Contains(s.members, node) || s.entrant(node) != nil
}

func (s *seatingModel) floor() int { return max(4, (len(s.staying)-1)/3*3+1) }

// committeeWith returns the target committee if the selected pending members join.
func (s *seatingModel) committeeWith(joins func(*entrant) bool) []int {
	next := slices.Clone(s.staying)
	for _, e := range s.pending {
		if !e.isSpare && joins(e) {
			next = append(omit(next, e.seat), e.node)
		}
	}
	for _, node := range s.waiting {
		if len(omit(next, node)) >= s.floor() {
			next = omit(next, node)
		}
	}
	return next
}

func (s *seatingModel) preview(c change) change {
	switch c.op {
	case opAdmit:
		c.committee = s.committee
		c.serial = s.serials[c.node]
	case opRemove:
		c.committee = s.committee
		c.remaining = len(omit(s.staying, c.node))
	case opRotate:
		c.committee = s.committee
	default:
		c.admission = s.admissions[c.node]
	}
	return c
}

func (s *seatingModel) accepts(c change) bool {
	e := s.entrant(c.node)
	switch c.op {
	case opAdmit:
		isNew := !s.isActive(c.node)
		seatsSpare := e != nil && e.wasSpare && !c.asSpare && (e.isSpare || c.seat != nobody)
		hasSuccessor := slices.ContainsFunc(s.pending, func(other *entrant) bool { return other.seat == c.seat })
		hasSeat := c.seat == nobody || (slices.Contains(s.staying, c.seat) && !hasSuccessor)
		return c == s.preview(c) && (isNew || seatsSpare) && hasSeat && !s.isClosed
	case opRemove:
		leavesEnough := slices.Contains(s.staying, c.node) && len(s.staying)-1 >= max(2, c.remaining)
		return c.committee == s.committee && (e != nil || leavesEnough)
	case opPromote:
		isFit := e != nil && e.isSpare && !s.isUnbonded[c.node]
		wouldStay := slices.Contains(s.staying, c.seat) &&
			slices.Contains(s.committeeWith(func(*entrant) bool { return true }), c.seat)
		return c == s.preview(c) && isFit && wouldStay && !s.isClosed && !s.isHeld
	case opOverdue:
		return c == s.preview(c) && e != nil
	}
	return c == s.preview(c)
}

func (s *seatingModel) renumber(spare int) {
	s.lastSerial++
	s.serials[spare] = s.lastSerial
}

func (s *seatingModel) execute(c change) {
	e := s.entrant(c.node)
	switch {
	case c.op == opRotate:
		s.mustStartOver = true
	case c.op == opRemove && e == nil:
		s.depart(c.node)
	case c.op == opRemove || c.op == opOverdue:
		s.quit(c.node)
	case e != nil:
		e.isSpare = false
		e.seat = c.seat
		s.renumber(c.node)
	default:
		s.pending = append(s.pending, &entrant{node: c.node, seat: c.seat, isSpare: c.asSpare, wasSpare: c.asSpare})
		s.admissions[c.node]++
		s.serials[c.node] = 0
		if c.asSpare {
			s.renumber(c.node)
		}
	}
}

func (s *seatingModel) depart(member int) {
	s.staying = omit(s.staying, member)
	s.waiting = omit(s.waiting, member)
}

// quit drops a pending member, or lets a member wait for its turn to depart.
func (s *seatingModel) quit(node int) {
	if slices.Contains(s.staying, node) && !slices.Contains(s.waiting, node) {
		s.waiting = append(s.waiting, node)
	}
	e := s.entrant(node)
	if e == nil {
		return
	}

	if e.wasSpare {
		s.renumber(node)
	}
	s.mustStartOver = s.mustStartOver || slices.Contains(s.target, node)
	s.pending = slices.DeleteFunc(s.pending, func(e *entrant) bool { return e.node == node })
}

func (s *seatingModel) chooseTarget() {
	for len(s.waiting) > 0 && len(s.staying)-1 >= s.floor() {
		s.depart(s.waiting[0])
	}
	for _, e := range s.pending {
		e.hasPassedGate = e.hasPassedGate || (!e.isSpare && !s.isUnbonded[e.node])
	}

	hasPassed := func(e *entrant) bool { return e.hasPassedGate }
	next := s.committeeWith(hasPassed)
	isNeeded := s.target != nil || len(s.staying) < len(s.members) || slices.ContainsFunc(s.pending, hasPassed)
	if s.mustStartOver || (isNeeded && !slices.Equal(next, s.target)) {
		s.target = next
		s.ceremony++
		s.mustStartOver = false
	}
}

func (s *seatingModel) seatTarget() {
	s.committee++
	s.members = s.target
	s.staying = s.target
	s.target = nil

	isMember := func(node int) bool { return slices.Contains(s.members, node) }
	s.waiting = slices.DeleteFunc(s.waiting, func(node int) bool { return !isMember(node) })
	s.pending = slices.DeleteFunc(s.pending, func(e *entrant) bool { return isMember(e.node) })
	for _, e := range s.pending {
		if !isMember(e.seat) {
			e.seat = nobody
		}
	}
}

// A seatingWorld is the module of a federation with bonds, and its model.
type seatingWorld struct {
	seatingModel
	b      *bench
	fatalf exhaust.Fatalf
	escrow *fakeEscrow
	nodes  map[module.MemberID]int

	// withheld has every motion that the probe tries, as previewed at any time so far.
	withheld map[change]module.Motion
}

// seatingWorlds returns a function that creates worlds with n members.
func seatingWorlds(t *testing.T, n int) func(exhaust.Fatalf) *seatingWorld {
	nodes := map[module.MemberID]int{"": nobody}
	for node := range grace + 1 {
		nodes[idOf(node)] = node
	}
	first := newBench(t, n)
	first.decide(first.admitSpare(erin), first.admitSpare(frank))
	snapshot := first.m.Snapshot()

	return func(fatalf exhaust.Fatalf) *seatingWorld {
		w := &seatingWorld{b: new(*first), fatalf: fatalf, escrow: new(fakeEscrow), nodes: nodes}
		w.b.events = nil
		w.b.m = &recordedModule{Module: &Module{federation: first.m.federation}}
		w.b.m.SetGate(w.escrow)
		w.b.m.SetHold(func() error {
			if w.isHeld {
				return stuckFunds()
			}
			return nil
		})
		must.Do(t, w.b.m.Restore(snapshot))

		founders := w.numbers(first.committee.Members)
		w.seatingModel = seatingModel{committee: 1, members: founders, staying: founders, ceremony: 1}
		w.execute(change{op: opAdmit, node: erin, seat: nobody, asSpare: true})
		w.execute(change{op: opAdmit, node: frank, seat: nobody, asSpare: true})
		w.toggleBond(grace)
		return w
	}
}

func (w *seatingWorld) numbers(ids []module.MemberID) []int {
	return xslices.Map(ids, func(id module.MemberID) int { return w.nodes[id] })
}

func (w *seatingWorld) toggleBond(node int) {
	w.isUnbonded[node] = !w.isUnbonded[node]
	w.escrow.unbonded = nil
	for node, isUnbonded := range w.isUnbonded {
		if isUnbonded {
			w.escrow.unbonded = append(w.escrow.unbonded, idOf(node))
		}
	}
}

func (w *seatingWorld) setClosed(isClosed bool) {
	w.isClosed = isClosed
	w.escrow.isClosed = isClosed
}

// motion encodes a change with the module's current numbers.
func (w *seatingWorld) motion(c change) module.Motion {
	m := w.b.m
	id := idOf(c.node)
	msg := message{op: c.op, committee: w.b.committee.Number, node: id, remaining: m.Remaining(id), reason: Stalled}
	if n := m.findActive(id); n != nil {
		msg.admission = n.Admission
	}
	if c.seat != nobody {
		msg.seat = idOf(c.seat)
	}

	switch c.op {
	case opAdmit:
		msg.card = cardOf(c.node)
		msg.node = msg.seat
		msg.spare = c.asSpare
		msg.serial = m.SpareSerial(id)
	case opPromote, opOverdue:
		return module.Motion{Kind: module.Observation, Body: msg.encode()}
	}
	return module.Motion{Kind: module.Proposal, ID: 1, Body: msg.encode()}
}

func (w *seatingWorld) endEntry() {
	w.chooseTarget()
	w.b.m.EndEntry(w.b)
}

func (w *seatingWorld) decide(c change) {
	if err := w.b.m.Decide(w.b, w.motion(c)); err != nil {
		w.fatalf("Decide: %v", err)
	}
	w.execute(c)
	w.endEntry()
}

func (w *seatingWorld) leave(node int) {
	if err := w.b.m.Apply(w.b, idOf(node), w.b.leaveOp(node)); err != nil {
		w.fatalf("Apply: %v", err)
	}
	w.quit(node)
	w.endEntry()
}

func (w *seatingWorld) convict(node int) {
	w.b.m.Convict(w.b, idOf(node), "an offense")
	w.quit(node)
	w.endEntry()
}

// readmit drops a pending member, and admits it to the same seat in the same entry.
func (w *seatingWorld) readmit(node int) {
	seat := w.entrant(node).seat
	w.b.m.Convict(w.b, idOf(node), "an offense")
	w.quit(node)
	w.decide(admission(node, seat))
}

func (w *seatingWorld) handOver() {
	w.b.m.Ready(w.ceremony)
	w.b.committee = module.Committee{Number: w.b.committee.Number + 1, Members: w.b.m.NextMembers()}
	w.b.m.OnHandover(w.b)
	w.seatTarget()
	w.endEntry()
}

func (w *seatingWorld) restart() {
	if err := w.b.m.Restore(w.b.m.Snapshot()); err != nil {
		w.fatalf("Restore: %v", err)
	}
}

func (w *seatingWorld) wantSeating() {
	m := w.b.m
	want := func(what string, got []module.MemberID, want []int) {
		if got := w.numbers(got); !slices.Equal(got, want) {
			w.fatalf("%s = %v, want %v", what, got, want)
		}
	}
	running, _ := m.Reconfiguration()
	want("members", m.members.ids(), w.members)
	want("staying members", m.staying().ids(), w.staying)
	want("waiting members", m.waiting, w.waiting)
	want("target committee", running.TargetCommittee, w.target)
	want("pending members", m.pending.ids(), xslices.Map(w.pending, func(e *entrant) int { return e.node }))
	for i, e := range w.pending {
		if got := m.pending[i]; got.Spare != e.isSpare || w.nodes[got.Replaces] != e.seat {
			w.fatalf("pending member has spare = %t and seat %d, want %+v", got.Spare, w.nodes[got.Replaces], *e)
		}
	}
	if w.target != nil && running.Number != w.ceremony {
		w.fatalf("the target committee has the number %d, want %d", running.Number, w.ceremony)
	}

	m.Ready(w.ceremony - 1)
	want("next members after an outdated ceremony", m.NextMembers(), nil)
}

// withhold previews changes now, for a faulty member to cast the last vote on later.
func (w *seatingWorld) withhold(changes []change) {
	for _, c := range changes {
		c = w.preview(c)
		if _, ok := w.withheld[c]; !ok && (c.op == opAdmit || w.isActive(c.node)) {
			w.withheld[c] = w.motion(c)
		}
	}
}

func (w *seatingWorld) wantVerdicts(when string) {
	for c, motion := range w.withheld {
		if err := w.b.m.Check(w.b, motion); (err == nil) != w.accepts(c) {
			w.fatalf("%s, Check(%+v) = %v, want accepted = %t", when, c, err, w.accepts(c))
		}
	}
}

func admission(node, seat int) change  { return change{op: opAdmit, node: node, seat: seat} }
func promotion(spare, seat int) change { return change{op: opPromote, node: spare, seat: seat} }
func removal(node int) change          { return change{op: opRemove, node: node, seat: nobody} }
func timeout(node int) change          { return change{op: opOverdue, node: node, seat: nobody} }
func spareAdmission(node int) change {
	return change{op: opAdmit, node: node, seat: nobody, asSpare: true}
}

// TestEverySequenceOfMembershipChanges checks who is in the next committee, and which current or withheld votes can
// change that (rules membership-2, membership-4, membership-5, membership-10 and membership-11). The module is
// restored from its snapshot before every step.
func TestEverySequenceOfMembershipChanges(t *testing.T) {
	type world = *seatingWorld
	changes := []change{ // in addition to those of the steps
		admission(erin, nobody), admission(erin, 2), promotion(frank, erin), removal(erin), removal(3), timeout(3),
	}
	decides := func(name string, c change) exhaust.Step[world] {
		changes = append(changes, c)
		isAccepted := func(w world) bool { return w.accepts(w.preview(c)) }
		return exhaust.Step[world]{Name: name, When: isAccepted, Do: func(w world) { w.decide(c) }}
	}
	isActive := func(node int) func(world) bool { return func(w world) bool { return w.isActive(node) } }
	isErinJoining := func(w world) bool {
		e := w.entrant(erin)
		return e != nil && e.hasPassedGate && (e.seat == nobody || slices.Contains(w.staying, e.seat))
	}
	togglesBond := func(node int) func(world) {
		return func(w world) {
			w.toggleBond(node)
			w.endEntry()
		}
	}
	steps := []exhaust.Step[world]{
		{Name: "3 leaves", When: isActive(3), Do: func(w world) { w.leave(3) }},
		{Name: "1 cheats", When: isActive(1), Do: func(w world) { w.convict(1) }},
		{Name: "Erin leaves", When: isActive(erin), Do: func(w world) { w.leave(erin) }},
		decides("1 is voted out", removal(1)),
		decides("Erin is promoted to 3's seat", promotion(erin, 3)),
		decides("Frank is promoted to 1's seat", promotion(frank, 1)),
		decides("Erin is admitted to 1's seat", admission(erin, 1)),
		decides("Erin is admitted as a spare", spareAdmission(erin)),
		decides("Frank is admitted to a new seat", admission(frank, nobody)),
		decides("Grace is admitted to a new seat", admission(grace, nobody)),
		decides("Grace is admitted to 3's seat", admission(grace, 3)),
		decides("Grace stalls", timeout(grace)),
		decides("rotate", change{op: opRotate, seat: nobody}),
		{Name: "Erin's bond comes or goes", Do: togglesBond(erin)},
		{Name: "Grace's bond comes or goes", Do: togglesBond(grace)},
		{Name: "handover", When: func(w world) bool { return w.target != nil }, Do: world.handOver},
		{Name: "Erin is dropped and readmitted", When: isErinJoining, Do: func(w world) { w.readmit(erin) }},
	}
	for i, step := range steps {
		steps[i].Do = func(w world) {
			w.restart()
			w.withhold(changes)
			step.Do(w)
		}
	}

	probes := []exhaust.Step[world]{{Name: "probe", Do: func(w world) {
		w.withhold(changes)
		w.wantSeating()
		w.restart()
		w.wantVerdicts("normally")
		w.isHeld = true
		w.wantVerdicts("during a hold")
		w.convict(3) // possibly its second reason to depart
		w.wantSeating()
		w.isHeld = false
		w.setClosed(true)
		w.wantVerdicts("while closing")
	}}}

	tests := []struct {
		name  string
		n     int
		start func(world)
		depth int
	}{
		{"at the floor", 4, func(world) {}, level.Pick(3, 4, 5)},
		{"a spare is promoted", 4, func(w world) { w.decide(promotion(erin, 3)) }, level.Pick(3, 3, 4)},
		{"above the floor", 5, func(world) {}, level.Pick(3, 3, 4)},
		{"two are waiting", 7, func(w world) {
			w.leave(6)
			w.convict(4)
		}, level.Pick(3, 3, 5)},
		{"at the minimum", 2, func(world) {}, level.Pick(2, 3, 5)},
	}
	for _, tt := range tests {
		newWorld := seatingWorlds(t, tt.n)
		search := exhaust.Search[world]{
			Start: func(fatalf exhaust.Fatalf) world {
				w := newWorld(fatalf)
				w.withheld = make(map[change]module.Motion)
				w.withhold(changes)
				tt.start(w)
				return w
			},
			Steps:  steps,
			Probes: probes,
			State:  func(w world) any { return []any{w.seatingModel, w.b.m.Snapshot()} },
		}
		t.Run(tt.name, func(t *testing.T) { search.Run(t, tt.depth) })
	}
}

// A promoterWorld is member 0's reactor, with the model of what it knows outside the log (rule membership-11).
type promoterWorld struct {
	*seatingWorld
	o *observer

	readyFor    map[int]protocols.Time // by spare
	isSilent    map[int]bool
	isReachable map[int]bool
	hasCheated  map[int]bool
	isPaused    bool
	unwanted    int // the spare that this member has voted to remove
}

const promoterEntries = 1000

func (w *promoterWorld) configure() {
	w.o.reactor.isPaused = func() bool { return w.isPaused }
	w.o.reactor.condition = func() Condition { return Condition{Entries: promoterEntries} }
}

func (w *promoterWorld) restart() {
	clear(w.readyFor)
	clear(w.isReachable)
	w.o.restart()
	w.configure()
}

func (w *promoterWorld) report(spare int, behind uint64) {
	if e := w.entrant(spare); e != nil && e.isSpare && behind <= 64 {
		w.readyFor[spare] = minute
	}
	w.o.hearReport(spare, promoterEntries-behind)
}

func (w *promoterWorld) connect(node int) {
	w.isReachable[node] = true
	w.o.reactor.Handle(w.o, module.PeerUp{Peer: idOf(node)})
}

func (w *promoterWorld) disconnect(node int) {
	delete(w.isReachable, node)
	delete(w.readyFor, node)
	w.o.reactor.Handle(w.o, module.PeerDown{Peer: idOf(node)})
}

// pass lets time pass, and then has the log apply a command from every member that isn't silent.
func (w *promoterWorld) pass(duration protocols.Time) {
	for spare := range w.readyFor {
		w.readyFor[spare] = max(0, w.readyFor[spare]-duration)
	}
	w.o.now += duration
	w.o.talking = slices.DeleteFunc(slices.Clone(w.members), func(node int) bool { return w.isSilent[node] })
	w.o.command(nil)
}

func (w *promoterWorld) fallSilent(member int) {
	w.isSilent[member] = true
	for range confirmations {
		w.pass(3 * day / confirmations)
	}
}

func (w *promoterWorld) speak(member int) {
	delete(w.isSilent, member)
	w.pass(0)
}

// vacancies returns the seats to fill, most urgent first.
func (w *promoterWorld) vacancies() []int {
	silent := slices.DeleteFunc(slices.Clone(w.members), func(node int) bool { return !w.isSilent[node] })
	var blocking, others []int
	for _, node := range w.waiting {
		switch {
		case w.isSilent[node]:
		case w.hasCheated[node] || (node != 0 && !w.isReachable[node]):
			blocking = append(blocking, node)
		default:
			others = append(others, node)
		}
	}

	// Ties are broken by the committee's order.
	bySeat := func(a, b int) int { return slices.Index(w.members, a) - slices.Index(w.members, b) }
	slices.SortFunc(blocking, bySeat)
	slices.SortFunc(others, bySeat)
	return slices.Concat(silent, blocking, others)
}

func (w *promoterWorld) wantVotes(when string) {
	var got, want [][2]int
	for _, seat := range w.vacancies() {
		for _, e := range w.pending {
			isWanted := w.readyFor[e.node] > 0 && e.node != w.unwanted && !w.isPaused
			if isWanted && w.accepts(w.preview(promotion(e.node, seat))) {
				want = append(want, [2]int{e.node, seat})
			}
		}
	}

	_, observations := w.o.reactor.Desired(w.o)
	for _, body := range observations {
		msg, err := w.b.m.check(module.Motion{Kind: module.Observation, Body: body})
		if err != nil {
			w.fatalf("%s, one of the member's observations fails Check: %v", when, err)
		}
		if msg.op == opPromote {
			got = append(got, [2]int{w.nodes[msg.node], w.nodes[msg.seat]})
		}
	}
	if !slices.Equal(got, want) {
		w.fatalf("%s, the member votes for the spares and seats %v, want %v", when, got, want)
	}
}

// probe tries each reason not to vote.
func (w *promoterWorld) probe() {
	w.wantVotes("normally")
	reasons := []struct {
		name string
		set  func(bool)
	}{
		{"while paused", func(is bool) { w.isPaused = is }},
		{"during a hold", func(is bool) { w.isHeld = is }},
		{"while closing", w.setClosed},
		{"without Erin's bond", func(bool) { w.toggleBond(erin) }},
	}
	for _, reason := range reasons {
		reason.set(true)
		w.wantVotes(reason.name)
		reason.set(false)
	}

	self, other := []module.MemberID{w.o.Self()}, []module.MemberID{idOf(2)}
	for _, spares := range [][2]int{{erin, frank}, {frank, erin}} {
		w.unwanted = spares[0]
		w.o.open = []module.OpenProposal{
			{Motion: w.motion(removal(spares[1])), Yes: other, No: self},
			{Motion: w.motion(removal(3)), Yes: self},
			{Motion: w.motion(removal(spares[0])), Yes: slices.Concat(other, self)},
		}
		w.wantVotes(fmt.Sprint("after its vote to remove ", w.unwanted))
	}
}

// TestEverySequenceOfPromotionVotes checks which spares a member votes to promote, and to whose seats (rules
// membership-10 and membership-11). Erin has just reported that she's ready. Member 2 always owes a step, which
// mustn't cost it its seat.
func TestEverySequenceOfPromotionVotes(t *testing.T) {
	type world = *promoterWorld
	decides := func(name string, c change) exhaust.Step[world] {
		isAccepted := func(w world) bool { return w.accepts(w.preview(c)) }
		return exhaust.Step[world]{Name: name, When: isAccepted, Do: func(w world) { w.decide(c) }}
	}
	steps := []exhaust.Step[world]{
		{Name: "Frank reports, 64 entries behind", Do: func(w world) { w.report(frank, 64) }},
		{Name: "Erin reports, 65 entries behind", Do: func(w world) { w.report(erin, 65) }},
		{Name: "Erin disconnects", Do: func(w world) { w.disconnect(erin) }},
		{Name: "half a minute passes", Do: func(w world) { w.pass(minute / 2) }},
		{Name: "3 is silent for three days, Erin reports", Do: func(w world) {
			w.fallSilent(3)
			w.report(erin, 0)
		}},
		{Name: "3 speaks", Do: func(w world) { w.speak(3) }},
		{Name: "0 leaves", Do: func(w world) { w.leave(0) }},
		{Name: "3 leaves", Do: func(w world) { w.leave(3) }},
		{Name: "3 connects", Do: func(w world) { w.connect(3) }},
		{Name: "1 connects and cheats", Do: func(w world) {
			w.connect(1)
			w.hasCheated[1] = true
			w.convict(1)
		}},
		decides("Frank is promoted to 3's seat", promotion(frank, 3)),
		decides("Grace is admitted to a new seat", admission(grace, nobody)),
		{Name: "restart", Do: world.restart},
	}

	newWorld := seatingWorlds(t, 4)
	search := exhaust.Search[world]{
		Start: func(fatalf exhaust.Fatalf) world {
			w := &promoterWorld{
				seatingWorld: newWorld(fatalf),
				readyFor:     make(map[int]protocols.Time),
				isSilent:     make(map[int]bool),
				isReachable:  make(map[int]bool),
				hasCheated:   make(map[int]bool),
				unwanted:     nobody,
			}
			w.o = newObserver(w.b)
			w.o.awaitedNodes = []module.MemberID{idOf(2)}
			w.configure()
			w.report(erin, 0)
			return w
		},
		Steps:  steps,
		Probes: []exhaust.Step[world]{{Name: "probe", Do: world.probe}},
		State: func(w world) any {
			r := w.o.reactor
			return []any{w.seatingModel, w.readyFor, w.isSilent, w.isReachable, r.readiness, r.watchdog.overdue()}
		},
	}
	search.Run(t, level.Pick(4, 5, 6))
}
