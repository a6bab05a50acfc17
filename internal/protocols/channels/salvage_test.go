package channels

import (
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

type attack struct {
	name     string
	tactics  []tactic
	allPairs bool // whether every pair sends a message, or only the victims
	isQuick  bool // whether it runs below the long level
}

// attacks returns the attacks for the current level.
func attacks() []attack {
	big := passUpTo(maxControlFrame, 1_700)
	onVictims := func(attack tactic, others ...tactic) []tactic {
		return append([]tactic{fakeCongestion, goMute, onlyVictims(attack)}, others...)
	}

	spend := onVictims(spendSavings, chatter(receiver, 100, 3))
	take := onVictims(takeReplies, chatter(sender, 500, 1), chatter(receiver, 500, 1))

	all := []attack{
		{name: "drop", tactics: []tactic{dropAll}, allPairs: true, isQuick: true},
		{name: "drop, mute", tactics: []tactic{goMute, dropAll}, allPairs: true},
		{name: "drop, congested", tactics: []tactic{fakeCongestion, goMute, dropAll}, allPairs: true},
		{name: "drop large", tactics: []tactic{fakeCongestion, goMute, big}, allPairs: true},
		{name: "drop large, change costs", tactics: []tactic{fakeCongestion, goMute, changeCosts, big}, allPairs: true},
		{name: "drop, surround", tactics: []tactic{surround, fakeCongestion, goMute, dropAll}, allPairs: true},
		{name: "delay", tactics: []tactic{fakeCongestion, passUpTo(overlay.MaxFrame, 20*second)}, allPairs: true},
		{name: "trickle", tactics: []tactic{fakeCongestion, goMute, trickle(4_000)}, allPairs: true},
		{name: "drop one pair", tactics: []tactic{fakeCongestion, onlyVictims(dropAll)}},
		{name: "steer", tactics: onVictims(steer), isQuick: true},
		{name: "spend savings", tactics: spend},
		{name: "take replies", tactics: take},
		{name: "drop, restart", tactics: []tactic{fakeCongestion, dropAll, restartSender}},
		{name: "spoil sessions", tactics: []tactic{fakeCongestion, goMute, spoilSessions}},
	}
	for seed := range uint64(6) {
		all = append(all, attack{name: fmt.Sprint("improvise ", seed), tactics: onVictims(improvise(seed))})
	}

	var selected []attack
	for _, a := range all {
		if a.isQuick || level.AtLeast(level.Long) {
			selected = append(selected, a)
		}
	}
	return selected
}

// launch starts the attack, and returns the pairs that should send messages.
func (a attack) launch(s *siege) [][2]int {
	for _, apply := range a.tactics {
		apply(s)
	}
	if a.allPairs {
		return s.pairs
	}
	return [][2]int{s.victims}
}

func (t topology) String() string { return fmt.Sprint(t.name, " of ", t.n) }

// These limits catch regressions under known attacks. They aren't bounds.
func TestManyHubsDeliverQuickly(t *testing.T) {
	level.Need(t, level.CI)
	for _, layout := range []topology{manyHubs(7), manyHubs(16)} {
		for _, attack := range attacks() {
			t.Run(fmt.Sprint(layout, "/", attack.name), func(t *testing.T) {
				limit := minute
				if layout.n == 16 && attack.name == "drop, restart" {
					limit = 2 * minute // the sender also has to find routes and complete its handshakes
				}
				s := newSiege(t, layout)
				s.wantDelivery(attack.launch(s), limit)
			})
		}
	}
}

func TestOneHonestPathDeliversWithinTheBound(t *testing.T) {
	level.Need(t, level.CI)
	layouts := []topology{shortcut(), fewHubs(7), ring("ring", 7, 2), fewHubs(16)}

	for _, layout := range layouts[:level.Pick(2, 2, len(layouts))] {
		for _, attack := range attacks() {
			t.Run(fmt.Sprint(layout, "/", attack.name), func(t *testing.T) {
				s := newSiege(t, layout)
				if layout.name == "shortcut" {
					s.victims = [2]int{1, 4}
				}
				s.wantDelivery(attack.launch(s), s.salvageBound())
			})
		}
	}
}

// The shortcut fakes congestion, and keeps the receiver's frames. Whenever the sender has saved up for a flood, it
// releases them, and the acknowledgements spend the savings. Ordinary retries never deliver this message.
func TestKeptFramesCannotStarveAPair(t *testing.T) {
	s := newSiege(t, shortcut())
	s.victims = [2]int{1, 4}
	starve := attack{tactics: []tactic{
		fakeCongestion, passUpTo(overlay.MaxFrame, 1_700), onlyVictims(spendSavings), chatter(receiver, 16, 3),
	}}

	s.wantDelivery(starve.launch(s), s.salvageBound())
}

// Many pairs have only faulty routes, and each sender has to save up for several floods at once.
func TestLargeRingDeliversWithinTheBound(t *testing.T) {
	level.Need(t, level.Long)
	s := newSiege(t, ring("ring", 16, 2))
	goMute(s)
	dropAll(s)

	took := s.deliver(s.pairs, s.salvageBound())
	t.Logf("the %d messages took %d s, with a limit of %d s", len(s.pairs), took/second, s.salvageBound()/second)
}

// A steady stream is trickled, so there's never a timeout.
func TestTrickledStreamKeepsUp(t *testing.T) {
	level.Need(t, level.CI)
	const seconds = 600
	layouts := []topology{manyHubs(16), shortcut(), manyHubs(7), fewHubs(7), ring("ring", 7, 2), ring("ring", 16, 3)}

	for _, layout := range layouts[:level.Pick(1, 1, len(layouts))] {
		t.Run(layout.String(), func(t *testing.T) {
			s := newSiege(t, layout)
			limit := minute
			if layout.name == "shortcut" {
				s.victims = [2]int{1, 4}
				limit = s.salvageBound()
			}
			if layout.name == "2f+1 hubs" && layout.n == 16 {
				// Nothing times out, so the sender only leaves a route when changePath lets it. It spends four minutes
				// on the five faulty ones.
				limit = 3 * minute
			}
			trickle(300)(s)

			// Message i is sent in second i, so elapsed minus received is the age of the oldest missing message.
			slowest := 0
			for elapsed := 0; s.received(s.victims[0], s.victims[1]) < seconds; elapsed++ {
				if elapsed < seconds {
					s.send(s.victims[0], s.victims[1], protocols.Module, strings.Repeat(".", 500))
				}
				s.wait(second)
				slowest = max(slowest, elapsed-s.received(s.victims[0], s.victims[1]))
				if protocols.Time(slowest)*second > limit {
					t.Fatalf("a message is missing after %d s", limit/second)
				}
			}
			t.Logf("the slowest message took %d s", slowest)
		})
	}
}

// Bob is faulty, and floods his pong to a ping that took a route.
func TestPongCannotUpgradeASalvage(t *testing.T) {
	const carol = 2
	w := newNetwork(t, 3, upTo(3)).link(alice, carol, bob).run(minute)
	w.tamper = func(f frame) []frame {
		if f.to == bob && f.isForwarded() {
			return nil
		}
		return []frame{f}
	}
	w.send(alice, bob, protocols.Module, strings.Repeat(".", 10_000))
	victim, attacker := w.nodes[alice], w.nodes[bob]
	salvage := &victim.peer(w.id(bob)).salvage
	w.run(salvageAfter + second)
	if salvage.ping == 0 {
		t.Fatal("alice didn't start a salvage")
	}

	const lastTry = 100
	flood, _ := attacker.mesh.overlay.PayForSalvage(w.now, w.id(alice), lastTry, nil)
	attacker.mesh.queueSalvage(w.now, flood, pingPong{kindPong, salvage.ping}.encode())
	w.run(second)

	if salvage.way.IsFlood() || victim.mesh.floodSealed != nil {
		t.Error("alice started a flooded salvage")
	}
}

// Only flooded salvages get from alice to bob, while all of bob's frames arrive. Each salvage carries one frame, so
// alice's next message would wait for an hour if every frame from bob made her queue another probe.
func TestProbesDoNotPileUp(t *testing.T) {
	const carol = 2
	w := newNetwork(t, 3, upTo(3)).link(alice, carol, bob).run(minute)
	w.tamper = func(f frame) []frame {
		if f.to == bob && f.isForwarded() && !f.isFloodedSalvage() {
			return nil
		}
		return []frame{f}
	}
	w.run(30 * minute)

	w.exchange([]int{alice, bob}, 100, 4*minute, func() { w.run(second) })
}

// Mallory records alice's flooded salvages. Once bob has restarted and forgotten them, she uses them to fill his limit
// just before each new one arrives. That only works until her recording runs out.
func TestReplaysOnlyDelayASalvage(t *testing.T) {
	level.Need(t, level.CI)
	const carol, mallory, burst = 2, 3, 20
	w := newNetwork(t, 4, upTo(4)).link(alice, carol, bob, mallory, alice).run(minute)
	recorded := hoard{}
	isReplaying := false
	w.tamper = func(f frame) []frame {
		switch {
		case !f.isForwarded():
			return []frame{f}
		case !f.isFloodedSalvage() || f.from == mallory:
			return nil
		case f.from != alice || f.to != mallory:
			return []frame{f}
		case isReplaying:
			return recorded.release(bob, burst, f.at-burst)
		}
		f.from, f.to = mallory, bob
		recorded[bob] = append(recorded[bob], f)
		return nil
	}
	w.run(30 * minute)
	if len(recorded[bob]) < 3*burst {
		t.Fatalf("mallory recorded %d frames, want at least %d", len(recorded[bob]), 3*burst)
	}

	w.kill(bob)
	w.start(bob)
	w.link(carol, bob, mallory)
	isReplaying = true
	w.run(15 * minute) // messages sent before alice learns of the restart may be lost

	w.exchange([]int{alice, bob}, 100, 10*minute, func() { w.run(second) })
	w.wantFaultsOnlyOf()
}

// The proof of delivery doesn't rely on ordinary frames, so it must hold when none of them arrive, whatever state the
// conversation starts in.
func TestFloodedSalvagesAloneDeliver(t *testing.T) {
	const carol = 2
	restart := func(w *network, i int) {
		w.kill(i)
		w.start(i)
		w.link(i, carol)
	}
	tests := []struct {
		name    string
		prepare func(w *network)
		delay   protocols.Time // for each of the two hops
	}{
		{name: "connected", prepare: func(*network) {}},
		{name: "slow path", prepare: func(*network) {}, delay: 4_900},
		{name: "sender restarted", prepare: func(w *network) { restart(w, alice) }},
		{name: "receiver restarted", prepare: func(w *network) { restart(w, bob) }},
		{name: "both restarted", prepare: func(w *network) { restart(w, alice); restart(w, bob) }},
		{name: "receiver restarted after a salvage", prepare: func(w *network) { restart(w.run(3*minute), bob) }},
		{name: "stalled circuit", prepare: func(w *network) { w.openCircuit(alice, bob) }},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			w := newNetwork(t, 3, upTo(3)).link(alice, carol, bob).run(minute)
			w.tamper = func(f frame) []frame {
				usesCircuit := f.ends() == [2]int{alice, bob}
				if usesCircuit || (f.isForwarded() && !f.isFloodedSalvage()) {
					return nil
				}
				return delayed(f, test.delay)
			}
			test.prepare(w)
			w.run(3 * minute) // messages sent before a peer learns of a restart may be lost

			w.exchange([]int{alice, bob}, 40_000, 15*minute, func() { w.run(second) })
			w.wantFaultsOnlyOf()
		})
	}
}
