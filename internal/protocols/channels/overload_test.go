package channels

import (
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

// An uplink is a node's outgoing bandwidth. Its links take turns, and each queues up to 256 KiB.
type uplink struct {
	links [32]struct {
		frames []frame
		bytes  int
	}
	credit, turn int
}

func (u *uplink) push(f frame) {
	if l := &u.links[f.to]; l.bytes < 256<<10 {
		l.frames = append(l.frames, f)
		l.bytes += len(f.body)
	}
}

// pop returns roughly the given number of bytes of frames from the open links.
func (u *uplink) pop(bytes int, isOpen func(to int) bool) []frame {
	u.credit = min(u.credit, 0) + bytes

	var frames []frame
	idle := 0 // consecutive links that had nothing to send
	for idle < len(u.links) && u.credit > 0 {
		u.turn = (u.turn + 1) % len(u.links)
		l := &u.links[u.turn]
		if len(l.frames) == 0 || !isOpen(u.turn) {
			idle++
			continue
		}

		f := l.frames[0]
		l.frames = l.frames[1:]
		l.bytes -= len(f.body)
		u.credit -= len(f.body)
		frames = append(frames, f)
		idle = 0
	}
	return frames
}

// playOutage runs one step of an outage that began at time 0. All circuits break while several channels have messages
// waiting, and come back one by one within a minute.
func (w *network) playOutage(at protocols.Time, uplinks []uplink) {
	eachPair(upTo(len(w.nodes)), func(i, j int) {
		switch {
		case at == 0:
			for _, protocol := range []protocols.Protocol{protocols.Log, protocols.Sign, protocols.Echo} {
				w.send(i, j, protocol, strings.Repeat(".", 500))
			}
		case i < j && at == protocols.Time(12+(i*7+j*j)%8)*second:
			w.setLink(i, j, false)
			clear(uplinks[i].links[j : j+1])
			clear(uplinks[j].links[i : i+1])
		case i < j && at == protocols.Time(20+(i*i*31+j*17)%41)*second:
			w.openCircuit(i, j)
		}
	})
}

// All nodes are honest, and each sends a vote to every other node every 10 s. All uplinks pause once for 20 s, as when
// a shared relay hangs. Traffic must return to normal. The NAT lab checks the same thing with real daemons.
func TestTrafficSettlesAfterAPause(t *testing.T) {
	level.Need(t, level.CI)
	const step, votes = 50, 36
	tests := []struct {
		n, rate  int  // the rate of each uplink is in kB/s
		gaps     int  // each node is missing the links to this many nodes on either side
		circuits bool // the links are relayed
		hub      bool // except those of node 0, which do not pause
		outage   bool
	}{
		{n: 13, rate: 32, circuits: true},
		{n: 13, rate: 32, circuits: true, hub: true},
		{n: 13, rate: 32, gaps: 2},
		{n: 13, rate: 32, circuits: true, outage: true},
		{n: 13, rate: 10, circuits: true, outage: true}, // at 8 kB/s or less, some runs stay overloaded
		{n: 19, rate: 32, circuits: true, outage: true},
		{n: 19, rate: 125, circuits: true},
		{n: 13, rate: 8, gaps: 2},
		{n: 13, rate: 32},
	}

	for _, test := range tests[:level.Pick(4, 4, len(tests))] {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			w := newNetwork(t, test.n, upTo(test.n))
			uplinks := make([]uplink, test.n)
			isHubs := func(i, j int) bool { return test.hub && min(i, j) == 0 }
			eachPair(upTo(test.n), func(i, j int) {
				if j-i > test.gaps && test.n-(j-i) > test.gaps {
					w.link(i, j)
					if test.circuits && !isHubs(i, j) {
						w.openCircuit(i, j)
					}
				}
			})

			w.run(2 * minute)
			w.tamper = func(f frame) []frame {
				uplinks[f.from].push(f)
				return nil
			}

			var sent [6]int // by minute
			for at := protocols.Time(0); at < votes*10*second; at += step {
				if at%(10*second) == 0 {
					eachPair(upTo(test.n), func(i, j int) { w.send(i, j, protocols.Module, "vote") })
				}
				if test.outage {
					w.playOutage(at-minute, uplinks)
				}
				for i := range uplinks {
					isOpen := func(j int) bool { return at < minute || at >= minute+20*second || isHubs(i, j) }
					for _, f := range uplinks[i].pop(test.rate*step, isOpen) {
						f.at = w.now + latency
						w.inFlight = append(w.inFlight, f)
						sent[at/minute] += len(f.body)
					}
				}
				w.run(step)
			}

			if capacity := test.n * test.rate * int(minute); sent[5] > capacity/4 {
				t.Errorf("the nodes sent %v bytes per minute, want it to settle at a quarter of %d", sent, capacity)
			}
			eachPair(upTo(test.n), func(i, j int) {
				if got := strings.Count(fmt.Sprint(w.nodes[j].inbox[i]), "vote"); got != votes {
					t.Fatalf("node %d has %d votes of node %d, want %d", j, got, i, votes)
				}
			})
		})
	}
}

// All nodes are honest, and a burst overloads the hubs. Their own frames go first, as they do in package p2p, so every
// link looks healthy while forwarding is overloaded. Retries and salvages must not sustain the overload.
func TestTrafficSettlesBehindThinHubs(t *testing.T) {
	level.Need(t, level.CI)
	const step, minutes = 50, 5
	tests := []struct{ nodes, hubs, hubRate, otherRate, size int }{ // the rates are in kB/s
		{nodes: 10, hubs: 4, hubRate: 12, otherRate: 125, size: 30_000},
		{nodes: 10, hubs: 4, hubRate: 8, otherRate: 32, size: 10_000},
		{nodes: 13, hubs: 5, hubRate: 16, otherRate: 125, size: 30_000},
		{nodes: 13, hubs: 7, hubRate: 16, otherRate: 125, size: 30_000},
		{nodes: 16, hubs: 6, hubRate: 32, otherRate: 125, size: 30_000},
	}

	for _, test := range tests[:level.Pick(1, 1, len(tests))] {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			all := upTo(test.nodes)
			w := newNetwork(t, test.nodes, all)
			eachPair(all, func(i, j int) {
				if i < j && i < test.hubs {
					w.link(i, j)
				}
			})
			w.run(2 * minute)

			own, forwarded := make([]uplink, test.nodes), make([]uplink, test.nodes)
			w.tamper = func(f frame) []frame {
				if f.isForwarded() {
					forwarded[f.from].push(f)
				} else {
					own[f.from].push(f)
				}
				return nil
			}
			carry := func(i, rate int) (bytes int) {
				isOpen := func(int) bool { return true }
				frames := own[i].pop(rate*step, isOpen)
				if own[i].credit > 0 {
					frames = append(frames, forwarded[i].pop(own[i].credit, isOpen)...)
				}
				for _, f := range frames {
					f.at = w.now + latency
					w.inFlight = append(w.inFlight, f)
					bytes += len(f.body)
				}
				return bytes
			}

			var sent [minutes]int // by the hubs
			burst := strings.Repeat(".", test.size)
			for at := protocols.Time(0); at < minutes*minute; at += step {
				if at%(10*second) == 0 {
					eachPair(all, func(i, j int) { w.send(i, j, protocols.Sign, "vote") })
				}
				if at == 20*second {
					eachPair(all, func(i, j int) { w.send(i, j, protocols.Module, burst) })
				}
				for _, i := range all[:test.hubs] {
					sent[at/minute] += carry(i, test.hubRate)
				}
				for _, i := range all[test.hubs:] {
					carry(i, test.otherRate)
				}
				w.run(step)
			}

			t.Logf("the hubs sent %v bytes per minute", sent)
			if capacity := test.hubs * test.hubRate * int(minute); sent[minutes-1] > capacity/8 {
				t.Errorf("want it to settle at an eighth of %d", capacity)
			}
		})
	}
}

// If messages are lost for any reason while a peer is down, the next Up event isn't Intact. Losing a link doesn't lose
// messages.
func TestUpTellsWhetherMessagesWereLost(t *testing.T) {
	events := map[string]func(*network){
		"nothing":    func(*network) {},
		"restart":    func(w *network) { w.start(1) },
		"own reset":  func(w *network) { w.handle(0, w.nodes[0].Reset(w.now, w.id(1))) },
		"peer reset": func(w *network) { w.handle(1, w.nodes[1].Reset(w.now, w.id(0))) },
		"overflow": func(w *network) {
			for range acked.MaxOutbox {
				w.send(0, 1, protocols.Module, "more")
			}
		},
	}

	for name, event := range events {
		w := newNetwork(t, 2, upTo(2)).link(0, 1).run(minute)
		w.setLink(0, 1, false)
		w.send(0, 1, protocols.Module, "queued")
		w.run(minute)
		w.nodes[0].resyncs = 0

		event(w)
		w.link(0, 1).run(minute)

		isLost := w.nodes[0].resyncs > 0
		if want := name != "nothing"; isLost != want {
			t.Errorf("%s: loss reported: %t, want %t", name, isLost, want)
		}
		if got := len(w.nodes[1].inbox[0]); !isLost && got != 1 {
			t.Errorf("%s: %d messages arrived, want 1", name, got)
		}
	}
}

// A circuit closes while carrying a vote and more in-flight data than can be resent without a poll. The vote has no
// timer of its own, and must arrive even if the first poll or its report is lost.
func TestQuietMessageSurvivesItsCircuit(t *testing.T) {
	for _, size := range []int{1, 2 * maxResendUnpolled} {
		for loser := range 2 {
			w := newNetwork(t, 2, upTo(2))
			w.openCircuit(0, 1)
			w.run(minute).send(0, 1, protocols.Module, strings.Repeat(".", size))
			vote := protocols.Envelope{To: w.id(1), Protocol: protocols.Sign, Body: []byte("vote"), Quiet: true}
			w.handle(0, w.nodes[0].Send(w.now, vote))
			w.run(latency/2).openCircuit(0, 1)
			w.tamper = func(f frame) []frame {
				if f.from == loser && f.protocol == vote.Protocol {
					w.tamper = nil
					return nil
				}
				return []frame{f}
			}

			w.run(minute)
			if got := len(w.nodes[1].inbox[0]); got != 2 {
				t.Errorf("%d bytes, node %d loses a frame: %d messages arrived, want 2", size, loser, got)
			}
		}
	}
}
