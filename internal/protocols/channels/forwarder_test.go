package channels

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// In these tests alice and bob have no link, so other nodes must forward their messages.
const (
	alice = 0
	bob   = 1
)

// received returns how many messages from one node have reached another. Messages on protocols.Log do not count.
func (w *network) received(from, to int) int { return len(w.nodes[to].inbox[from]) }

// Carol and dave are honest and forward for alice and bob. Mallory isn't on any of their routes, but can make alice
// send acknowledgements through the same forwarders. That must not use up alice's budget there.
func TestFaultyMemberCannotSpendAnothersBudget(t *testing.T) {
	level.Need(t, level.CI)
	const carol, dave, mallory = 2, 3, 4
	const attackInterval protocols.Time = 4

	sizes := []int{100_000, 300}
	for _, size := range sizes[:level.Pick(1, 1, 2)] {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) {
			w := newNetwork(t, 5, upTo(5))
			w.link(alice, carol, bob, dave, alice)
			w.link(carol, mallory, dave, carol)
			w.openCircuit(alice, mallory)
			w.run(minute)
			w.wantConnected(5*second, upTo(5)...)

			// Mallory avoids her relayed circuit to alice, so that alice answers through the forwarders.
			attacker := w.nodes[mallory].Machine
			var e Effects
			attacker.changePath(w.now, attacker.peer(w.id(alice)), &e)
			w.handle(mallory, e)
			w.run(6 * second)
			w.send(mallory, alice, protocols.Module, "by a route")
			w.run(second)
			if w.status(alice, mallory).Path != Forwarded {
				t.Fatal("alice didn't leave the circuit")
			}

			// She then repeats small frames on the circuit, and alice acknowledges each of them.
			channels := []protocols.Protocol{protocols.Module, protocols.Log, protocols.Sign, protocols.Echo}
			for _, protocol := range channels {
				attacker.acked.Send(w.now, w.id(alice), protocol, []byte("x"))
			}
			duplicates := attacker.acked.Tick(w.now).Send
			w.tamper = func(f frame) []frame {
				if f.to == mallory {
					return nil // she never acknowledges
				}
				return []frame{f}
			}

			hasArrived := func() bool { return w.received(alice, bob) > 1 } // wantConnected sent the first
			attack := func(duration protocols.Time) {
				end := w.now + duration
				for w.now < end && !hasArrived() {
					w.handle(mallory, Effects{Send: duplicates})
					w.run(attackInterval)
				}
			}

			w.send(alice, mallory, protocols.Module, "any message")
			attack(40 * second)
			w.send(alice, bob, protocols.Module, strings.Repeat(".", size))
			attack(5 * second)

			w.wantFaultsOnlyOf()
			if !hasArrived() {
				t.Error("alice's message didn't reach bob")
			}
		})
	}
}

// newFaultyRoute returns a network in which alice and bob have had time to prefer the route through mallory, because
// the route through the honest carol is a little slower. From now on, misbehave gets each frame that mallory sends to
// alice or bob, and returns what arrives instead.
//
//	      mallory
//	     /   |   \
//	alice    |    bob
//	     \   |   /
//	       carol
func newFaultyRoute(t *testing.T, misbehave func(frame) []frame) *network {
	const mallory, carol = 2, 3
	const carolsDelay protocols.Time = 60

	w := newNetwork(t, 4, upTo(4))
	w.link(alice, mallory, bob, carol, alice)
	w.link(mallory, carol)

	isAttacking := false
	w.tamper = func(f frame) []frame {
		if f.from == carol || f.to == carol {
			f.at += carolsDelay
		} else if f.from == mallory && isAttacking {
			return misbehave(f)
		}
		return []frame{f}
	}
	w.run(12 * minute)
	isAttacking = true
	return w
}

// slowDown spaces out the frames to one node. The gap grows to maxGap gradually enough that the sender's round-trip
// estimate keeps up with it.
func slowDown(toward int, maxGap protocols.Time) func(frame) []frame {
	gap := min(maxGap, 300)
	var lastArrival protocols.Time
	return func(f frame) []frame {
		if f.to == toward {
			f.at = max(lastArrival, f.at) + gap
			lastArrival = f.at
			gap = min(gap+gap/8, maxGap)
		}
		return []frame{f}
	}
}

// The faulty forwarder doesn't drop anything, but delays each frame until just before the sender's timeout.
func TestHonestRouteTakesOverFromASlowForwarder(t *testing.T) {
	level.Need(t, level.CI)
	const wantSeconds, giveUpSeconds = 60, 1500
	gaps := []protocols.Time{4_000, 2_000, 900}
	loads := []struct {
		name        string
		messages    int
		size        int
		slowTowards int
	}{
		{name: "votes", messages: 120, size: 200, slowTowards: bob},
		{name: "bulk", messages: 1, size: 900_000, slowTowards: bob},
		{name: "acks of votes", messages: 120, size: 200, slowTowards: alice},
	}

	for _, gap := range gaps {
		for _, load := range loads {
			t.Run(fmt.Sprint(load.name, "/", gap, " ms"), func(t *testing.T) {
				w := newFaultyRoute(t, slowDown(load.slowTowards, gap))

				// Message i is sent in second i, so elapsed minus received is the age of the oldest missing message.
				slowest := 0
				for elapsed := 0; elapsed < giveUpSeconds && w.received(alice, bob) < load.messages; elapsed++ {
					if elapsed < load.messages {
						w.send(alice, bob, protocols.Module, strings.Repeat(".", load.size))
					}
					w.run(second)
					slowest = max(slowest, elapsed-w.received(alice, bob))
				}

				t.Logf("the slowest message took %d s", slowest)
				if slowest > wantSeconds {
					t.Errorf("want at most %d s", wantSeconds)
				}
			})
		}
	}
}

// misbehaveAtRandom picks one action per receiver and size class, and applies it to all such frames.
func misbehaveAtRandom(random *rand.Rand) func(frame) []frame {
	const sizeClasses = 16 // powers of two
	choices := []string{"pass", "pass", "drop", "drop half", "delay"}
	var actions [sizeClasses][2]string
	for class := range actions {
		actions[class][alice] = choices[random.IntN(len(choices))]
		actions[class][bob] = choices[random.IntN(len(choices))]
	}

	return func(f frame) []frame {
		class := bits.Len(uint(len(f.body)))
		switch actions[class][f.to] {
		case "drop":
			return nil
		case "drop half":
			if random.IntN(2) == 0 {
				return nil
			}
		case "delay":
			f.at += protocols.Time(random.IntN(4000))
		}
		return []frame{f}
	}
}

// A faulty forwarder drops or delays frames by direction and size, while three channels are busy both ways.
func TestRandomForwarderBlocksNoChannel(t *testing.T) {
	level.Need(t, level.CI)
	const (
		sendingSeconds = 10 // afterwards only protocols.Log stays busy
		wantSeconds    = 70
		giveUpSeconds  = 600
		stepsPerSecond = 5
	)
	channels := []protocols.Protocol{protocols.Module, protocols.Sign}

	for seed := range level.Pick[uint64](10, 10, 120) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := newFaultyRoute(t, misbehaveAtRandom(random))

		elapsed := 0
		sentBy := make(map[int]int)
		send := func(from, to int) {
			w.send(from, to, protocols.Log, "busy")
			if elapsed < sendingSeconds && random.IntN(stepsPerSecond) == 0 {
				channel := channels[random.IntN(len(channels))]
				size := 1 << random.IntN(18) // up to 128 KiB
				w.send(from, to, channel, strings.Repeat(".", size))
				sentBy[from]++
			}
		}

		for ; elapsed < giveUpSeconds; elapsed++ {
			allArrived := w.received(alice, bob) >= sentBy[alice] && w.received(bob, alice) >= sentBy[bob]
			if elapsed >= sendingSeconds && allArrived {
				break
			}
			for range stepsPerSecond {
				send(alice, bob)
				send(bob, alice)
				w.run(second / stepsPerSecond)
			}
		}

		if elapsed > wantSeconds {
			t.Errorf("seed %d: the messages took %d s, want at most %d", seed, elapsed, wantSeconds)
		}
		w.wantFaultsOnlyOf()
	}
}

// newFloodsOnly links all nodes except alice and bob, and drops every routed frame, as if a faulty node were on each
// route. Only the frames that the overlay floods can get from alice to bob.
func newFloodsOnly(t *testing.T, nodes int, hopDelay protocols.Time) *network {
	w := newNetwork(t, nodes, upTo(nodes))
	w.tamper = func(f frame) []frame {
		if f.isRouted() {
			return nil
		}
		f.at += hopDelay
		return []frame{f}
	}

	eachPair(upTo(nodes), func(i, j int) {
		isAliceAndBob := i == alice && j == bob
		if i < j && !isAliceAndBob {
			w.link(i, j)
		}
	})
	return w
}

// On slow links every node assumes congestion and gives floods the minimum budget. Messages must still arrive on every
// channel.
func TestFloodsAloneDeliver(t *testing.T) {
	level.Need(t, level.CI)
	tests := []struct {
		nodes    int
		size     int
		hopDelay protocols.Time
		within   protocols.Time
		bothWays bool
	}{
		{nodes: 13, size: 10_000, within: 2 * minute},
		{nodes: 13, size: 300, hopDelay: 1_600, within: 10 * minute},
		{nodes: 13, size: 10_000, hopDelay: 1_600, within: 60 * minute},
		{nodes: 7, size: 10_000, hopDelay: 1_600, within: 60 * minute, bothWays: true},
		{nodes: 5, size: 100_000, hopDelay: 1_600, within: 60 * minute, bothWays: true},
		{nodes: 5, size: 10_000, hopDelay: 8_000, within: 60 * minute, bothWays: true},
	}

	for _, test := range tests {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			w := newFloodsOnly(t, test.nodes, test.hopDelay)
			w.run(minute)
			start := w.now

			message := strings.Repeat(".", test.size)
			w.send(alice, bob, protocols.Module, message)
			sent := 1
			if test.bothWays {
				w.send(alice, bob, protocols.Sign, message)
				w.send(bob, alice, protocols.Echo, message)
				sent += 2
			}

			deadline := start + test.within
			for w.now <= deadline && w.received(alice, bob)+w.received(bob, alice) < sent {
				w.run(second)
			}

			t.Logf("the messages took %d s", (w.now-start)/second)
			if w.now > deadline {
				t.Errorf("want at most %d s", test.within/second)
			}
		})
	}
}

// Four honest nodes form a line, with two shortcuts through relays that drop forwarded frames. Only full floods connect
// the ends. A probe's acknowledgement then arrives with each report, and must not keep a retransmission from flooding.
func TestLineDeliversBesideHostileRelays(t *testing.T) {
	w := newNetwork(t, 4, upTo(4))
	w.link(0, 1, 2, 3)
	w.openCircuit(0, 2)
	w.openCircuit(1, 3)
	w.openCircuit(1, 2) // this relay is honest
	w.run(20 * second)

	w.tamper = func(f frame) []frame {
		isShortcut := f.ends() == [2]int{0, 2} || f.ends() == [2]int{1, 3}
		if isShortcut && f.isForwarded() {
			return nil
		}
		return []frame{f}
	}
	for range level.Pick(1, 2, 5) {
		w.exchange([]int{0, 3}, 5_000, 5*minute, func() { w.run(second) })
	}
}
