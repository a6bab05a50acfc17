package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// scenarioLength is the number of episodes in a random world.
const scenarioLength = 12

// RandomConfig returns the world configuration for a seed.
func RandomConfig(seed uint64) Config {
	random := newStream(seed, "config", 0)

	// Most worlds are small, because the cost of an entry grows with the square of the number of members.
	founders := []int{2, 3, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 5, 5, 7}
	cfg := Config{
		Seed:      seed,
		Founders:  pick(random, founders),
		Line:      random.chance(8),
		Latency:   pick(random, []Range{{1, 5}, {10, 50}, {10, 50}, {20, 200}}),
		Detection: Range{0, Time(random.intN(2)) * 10 * Second},
		Jobs:      Range{0, Time(random.intN(3)) * Second},
		Tuning:    core.Tuning{KeepEntries: 8 << random.intN(3), KeepTime: 1},
		Upgrades:  true,
	}

	if !cfg.Line && random.chance(6) {
		cfg.Validators = Range{0, 3 * Minute}
		cfg.Operators = Range{0, 4 * Hour}
	} else {
		// Even an idle network sends frames, especially a line. Short timeouts keep most worlds cheap.
		cfg.Tuning.Timeouts = membership.Timeouts{
			Silence:            20 * Minute,
			MemberSteps:        20 * Minute,
			PendingMemberSteps: 10 * Minute,
		}
		cfg.Tuning.Heartbeat = 2 * Minute
	}

	cfg.Uplink = pick(random, []int{0, 0, 10 * Mbit, 100 * Mbit})
	cfg.Tuning.KeepBindings = 1 + random.intN(4)
	return cfg
}

// Play runs a random scenario of work, failures and attacks within the fault model, and returns the world once all work
// is done. The adversary keeps attacking until the end.
func Play(t testing.TB, cfg Config) *World {
	s := &scenario{World: New(t, cfg), hasSeries: true}
	s.logf("%+v", cfg)
	s.cast()
	s.OnEvent = s.disturbAtEvent
	s.disturb()
	s.Settle()

	s.NewKey("k", keys.Bitcoin, keys.Options{})
	s.NewKey("once", keys.Bitcoin, keys.Options{DoubleSignProtection: true})
	s.Settle()

	for range scenarioLength {
		s.restartStream()
		if s.chance(3) {
			s.race() // so that the episode hits mid-race
		}
		if key, ok := s.Key("k"); ok && s.chance(2) {
			s.signSeveral(s.Author(), key) // so that the episode hits fast sessions
		}
		episode := pick(s, append(s.episodes(), s.addSuccessor, s.addSuccessor))
		episode()

		s.restartStream()
		if s.chance(5) {
			s.Settle()
		} else {
			s.Run(s.draw(Range{0, 40 * cfg.Latency.Max}))
		}
	}

	s.finishRollouts()
	s.Settle()
	if n := s.fragile; n != nil {
		s.Until("the sleeper is back", 365*Day, func() bool { return !n.isAsleep })
		s.Run(Second)
		s.Settle()
	}

	s.repeatOrders()
	for _, key := range s.applicationKeys() {
		s.Sign(s.Author(), key.Name)
	}
	s.Settle()
	return s.World
}

// A scenario is a random sequence of episodes in a world.
type scenario struct {
	*World

	// fragile is the honest node that gets restored from old disks, or nil. It counts as one of the f faulty members.
	fragile *Node
	backup  drivetest.Disk

	// eventDisturbances counts the disturbances that disturbAtEvent has caused.
	eventDisturbances int

	// hasSeries is true if the scenario creates keys with double-sign protection.
	hasSeries bool

	// leaving contains the nodes that the scenario has told to leave.
	leaving []*Node
}

// cast decides which founders are faulty. They cooperate as much as setup requires.
func (s *scenario) cast() {
	order := s.random.Perm(len(s.Nodes))
	for _, i := range order[:s.Committee().MaxFaulty()] {
		if s.fragile == nil && s.chance(4) {
			s.fragile = s.Nodes[i]
			s.backup = s.Nodes[i].Backup()
		} else {
			s.Corrupt(s.Nodes[i], s.delayingTactics()...)
		}
	}
}

// delayingTactics picks tactics for one faulty node. Costly tactics are rare, and never used in worlds with funds.
func (s *scenario) delayingTactics() []Tactic {
	tactics := filter(DelayingTactics(), func(t Tactic) bool {
		if !s.chance(2) {
			return false
		}
		return !t.isCostly || (s.economy == nil && s.chance(4))
	})
	if s.hasSeries {
		tactics = append(tactics, attackBindings)
	}
	if s.economy != nil {
		tactics = append(tactics, filter(FundsTactics(), func(Tactic) bool { return !s.chance(4) })...)
	}
	return tactics
}

// episodes returns the possible episodes for this world. Listing an episode several times makes it more likely.
func (s *scenario) episodes() []func() {
	return []func(){
		s.sign, s.sign, s.sign, s.post, s.publish, s.publish, s.newKey, s.retire,
		s.rotate, s.join, s.replace, s.leave, s.leaveAndStop, s.admitBlocker, s.escalate, s.escalate,
		s.upgrade, s.disturb, s.disturb, s.disturb, s.sleep, s.sleep, s.stopAll,
	}
}

func (s *scenario) disturb() {
	pick(s, []func(){s.crash, s.crash, s.cut, s.partition, s.stall, s.stall, s.restore, s.restore})()
}

// disturbAtEvent occasionally injects a fault at a sensitive moment. Each event has its own stream, so the fault
// doesn't depend on which step the event falls in, or which node reports it first.
func (s *scenario) disturbAtEvent(n *Node, event module.Event) {
	switch event.(type) {
	case replica.HandedOver, replica.Gap, replica.Released, replica.Upgraded, keys.CeremonyStarted, keys.KeyCreated:
	default:
		return
	}

	random := s.nextStream(fmt.Sprintf("%T at %v", event, n))
	if s.eventDisturbances == scenarioLength || !n.IsHonest() || !random.chance(4*len(s.Members())) {
		return
	}

	s.eventDisturbances++
	s.After(random.draw(Range{0, 4 * s.cfg.Latency.Max}), func() { s.withStream(random, s.disturb) })
	if random.chance(2) {
		n.CrashInNextBatch(random.outage())
	}
}

func (s *scenario) upgrade() {
	if s.release == 1 {
		s.Upgrade(10 * Second)
	}
}

// stall delays frames on a third of the links, so that messages arrive in unusual orders.
func (s *scenario) stall() {
	for _, from := range s.running() {
		for _, to := range s.running() {
			if from != to && s.chance(3) {
				s.Stall(from, to, s.draw(Range{0, 5 * Second}))
			}
		}
	}
}

// sleep takes the fragile node offline for much of the scenario. The operators may replace it meanwhile.
func (s *scenario) sleep() {
	if n := s.fragile; n != nil && n.isCorrect() {
		s.Settle()
		n.Sleep(pick(s, []Time{Minute, 2 * s.cfg.Tuning.Timeouts.Silence}))
		s.leaving = append(s.leaving, n)
	}
}

func (s *scenario) sign() {
	for range 1 + s.intN(3) {
		if appKeys := s.applicationKeys(); len(appKeys) > 0 {
			s.signSeveral(s.Author(), pick(s, appKeys))
		}
	}
}

// signSeveral has one member request signatures in quick succession, so that the later ones use stock nonces. They run
// in the background, where the next episodes can disturb them.
func (s *scenario) signSeveral(proposer *Node, key keys.Key) {
	s.Sign(proposer, key.Name)
	if key.DoubleSignProtection {
		return
	}

	var delay Time
	for range 3 {
		delay += s.draw(Range{0, 12 * s.cfg.Latency.Max})
		message := s.newMessage(everybody)
		s.After(delay, func() {
			if !proposer.isAsleep { // It may have gone to sleep since, which doesn't suspend deadlines.
				s.expectEnd(s.ask(proposer, key, 0, message))
			}
		})
	}
}

// post opens a notice, which may need several commands.
func (s *scenario) post() { s.Post(s.Author(), pick(s, []int{10, 10_000, 600_000})) }

func (s *scenario) publish() {
	for range 1 + s.intN(4) {
		s.Publish(pick(s, []int{10, 1000, 100_000}), 30*Second)
	}
}

func (s *scenario) newKey() {
	suite := pick(s, append(rfc9591.Suites(), keys.Bitcoin))
	s.NewKey(fmt.Sprint("key", len(s.proposals)), suite, keys.Options{Majority: s.chance(2)})
}

func (s *scenario) retire() {
	if key := pick(s, s.ledger.keys); key.Name != "k" {
		s.Retire(key.Name)
	}
}

func (s *scenario) rotate() { s.Rotate() }

func (s *scenario) join() {
	if s.hasRoom() {
		s.Join(nil)
	}
}

// hasRoom reports whether the world can afford another node.
func (s *scenario) hasRoom() bool {
	return xslices.Count(s.Nodes, func(n *Node) bool { return !s.ledger.hasLeft(n) }) < max(4, s.cfg.Founders)+2
}

// staying returns the members that aren't known to be leaving.
func (s *scenario) staying() []*Node {
	return filter(s.Members(), func(n *Node) bool { return !s.ledger.hasCause[n] && !slices.Contains(s.leaving, n) })
}

// faults returns the number of members that count toward f.
func (s *scenario) faults() int {
	return xslices.Count(s.Members(), s.countsAsFault)
}

func (s *scenario) countsAsFault(n *Node) bool { return !n.isCorrect() || n == s.fragile }

func (s *scenario) replace() {
	if staying := s.staying(); len(staying) > 1 && s.hasRoom() {
		n := pick(s, staying)
		s.leaving = append(s.leaving, n)
		s.Join(n)
	}
}

// leave has a member leave, which never lowers f (spec membership-2), or removes it if the rest can tolerate all
// faults.
func (s *scenario) leave() {
	staying := s.staying()
	if len(staying) < 4 {
		return
	}
	if random := s.nextStream("leaver"); random.chance(2) && len(s.dispensable()) > 0 {
		s.withStream(random, s.leaveAndStop)
		return
	}

	n := pick(s, staying)
	switch {
	case n.IsHonest() && s.chance(2):
		s.Leave(n)
	case protocols.MaxFaulty(len(staying)-1) >= max(1, s.faults()):
		s.Remove(n)
	default:
		return
	}
	s.leaving = append(s.leaving, n)
}

// leaveAndStop has a member leave, and switches it off as soon as it's told that it may stop. It then counts toward f,
// so it's usually a member that already did. A faulty one gives up its attacks first.
func (s *scenario) leaveAndStop() {
	candidates := s.dispensable()
	if len(s.staying()) < 4 || len(candidates) == 0 {
		return
	}

	n := pick(s, candidates)
	if !n.IsHonest() {
		s.Corrupt(n)
	}
	n.plansToStop = true
	s.leaving = append(s.leaving, n)
	s.Leave(n)

	random := s.nextStream("seat of a leaver")
	var look func(delay Time)
	look = func(delay Time) {
		switch {
		case n.isGone || !n.IsMember():
			// It has departed in the usual way, or died.
		case n.mayStop() && s.canDoWithout(n):
			s.stopLeaver(n)
			patience := pick(random, []Time{0, Second, Minute, 10 * Minute})
			s.After(random.draw(Range{0, patience}), func() { s.withStream(random, func() { s.freeSeat(n) }) })
		default:
			s.After(delay, func() { look(delay * 5 / 4) })
		}
	}
	look(4 * s.cfg.Latency.Max)

	if s.economy != nil && s.economy.Bonds && s.chance(3) {
		s.passLeaveTimeout()
	}
}

// dispensable returns the members that could still leave and stop.
func (s *scenario) dispensable() []*Node {
	return filter(s.staying(), func(n *Node) bool { return !n.isGone && s.canDoWithout(n) })
}

// canDoWithout reports whether the faults stay within f if n stops, even once all other leavers have departed.
func (s *scenario) canDoWithout(n *Node) bool {
	others := filter(s.staying(), func(m *Node) bool { return m != n })
	return s.countsAsFault(n) || s.faults() < protocols.MaxFaulty(len(others)+1)
}

// freeSeat has the operators replace or remove a stopped leaver, or admit another member. Sometimes they do nothing
// until it's overdue; see handleOverdue.
func (s *scenario) freeSeat(n *Node) {
	if !n.IsMember() || n.isReplaced || s.ledger.isDeparting[n] {
		return
	}

	responses := []func(){func() {}, func() { s.Join(n) }, s.join}
	if staying := len(s.staying()); staying >= 3 && protocols.MaxFaulty(staying) >= s.faults()-1 {
		responses = append(responses, func() { s.Remove(n) })
	}
	pick(s, responses)()
}

// passLeaveTimeout mines until a leaver's refund is due, in steps that leave time for each renewal.
func (w *World) passLeaveTimeout() {
	w.Settle()
	for left := int(bondParams().LeaveTimeout); left > 0; left -= renewalAge {
		w.Mine(min(left, renewalAge))
		w.Settle()
	}
}

// admitBlocker admits a faulty pending member that never completes a ceremony.
func (s *scenario) admitBlocker() {
	if s.hasRoom() && len(s.staying()) >= 4 {
		extra := pick(s, []Tactic{BroadcastToFew, BroadcastSelectively, CheatInKeyGeneration, KeepBusy, KeepBusy})
		s.JoinFaulty(nil, append(s.delayingTactics(), NeverAcknowledge, extra)...)
	}
}

// escalate has a faulty member block ceremonies, cheat or die, and then gives it an opportunity to do so.
func (s *scenario) escalate() {
	faulty := filter(s.Members(), func(n *Node) bool { return !n.IsHonest() && !n.isGone })
	if len(faulty) == 0 {
		return
	}

	n := pick(s, faulty)
	if s.chance(8) {
		n.SwitchOff()
	} else {
		delaying := s.delayingTactics()
		attack := pick(s, []Tactic{
			AcknowledgeLast, NeverAcknowledge, BroadcastToFew, BroadcastSelectively, HideBehindBundles,
			CheatInResharing, CheatInKeyGeneration, BroadcastTwice, SignBadly, VoteTwice,
		})
		s.Corrupt(n, append(delaying, attack)...)
	}

	s.leaving = append(s.leaving, n)
	pick(s, []func(){s.rotate, s.rotate, s.newKey, s.sign})()
}

func (s *scenario) running() []*Node {
	return filter(s.Nodes, func(n *Node) bool { return n.IsHonest() && n.process != nil })
}

// outage returns the length of a disturbance.
func (s stream) outage() Time { return s.draw(Range{0, pick(s, []Time{Second, 30 * Second})}) }

// crash makes some nodes crash mid-batch in the near future.
func (s *scenario) crash() {
	for _, n := range filter(s.running(), func(*Node) bool { return s.chance(2) }) {
		downtime := s.outage()
		s.After(s.draw(Range{0, 40 * s.cfg.Latency.Max}), func() { n.CrashInNextBatch(downtime) })
	}
}

func (s *scenario) cut() {
	if a, b := pick(s, s.Nodes), pick(s, s.Nodes); a != b {
		s.Cut(a, b, s.outage())
	}
}

func (s *scenario) partition() {
	s.Partition(filter(s.Nodes, func(*Node) bool { return s.chance(3) }), s.outage())
}

// restore gives the fragile node an old disk, or takes a newer backup.
func (s *scenario) restore() {
	n := s.fragile
	if n == nil || n.isGone {
		return
	}
	if s.chance(3) {
		s.backup = n.Backup()
		return
	}

	isDeclared := !s.chance(4)
	n.Restore(s.backup, isDeclared)
	s.After(s.outage(), n.Start)
}

func (s *scenario) stopAll() {
	if s.chance(3) {
		s.StopAll(30 * Second)
	}
}

// StopAll stops every node for a month, during which all bonds and fallback payouts unlock. Each node then restarts
// within lag.
func (w *World) StopAll(lag Time) {
	w.isStopped = true
	for _, n := range w.Nodes {
		n.Crash()
	}

	if w.economy != nil {
		w.minePastTimeLocks()
	}
	w.Run(30 * Day)

	w.isStopped = false
	for _, n := range w.Nodes {
		w.After(w.draw(Range{0, lag}), n.Start)
	}
}
