package channels

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

func TestLineForwardsAndShowsTheRoute(t *testing.T) {
	w := newNetwork(t, 4, upTo(4)).link(0, 1, 2, 3).run(2 * second)
	w.wantConnected(3*latency, upTo(4)...)
	if s := w.status(0, 1); s.Path != Direct || s.Via != nil || s.RTT != 2*latency {
		t.Errorf("status of a neighbor = %+v, want direct with an RTT of %d", s, 2*latency)
	}
	if s := w.status(0, 3); s.Path != Forwarded || !slices.Equal(s.Via, []protocols.NodeID{w.id(1), w.id(2)}) {
		t.Errorf("status of the far end = %+v, want forwarded via nodes 1 and 2", s)
	}
	w.wantFaultsOnlyOf()
}

// TestSourceIsTheAuthorOfNeitherForgeriesNorReplays checks rule timing-7.
func TestSourceIsTheAuthorOfNeitherForgeriesNorReplays(t *testing.T) {
	w := newNetwork(t, 3, upTo(3)).link(0, 1, 2).run(3 * second)
	receiver := w.nodes[2]
	var genuine []byte
	w.tamper = func(f frame) []frame {
		if source, _ := receiver.ClaimedSource(w.id(f.from), f.protocol, f.body); f.to == 2 && source == w.id(0) {
			genuine = f.body
			return nil
		}
		return []frame{f}
	}

	w.send(0, 2, protocols.Module, "hello")
	w.run(3 * latency)
	forged := slices.Clone(genuine)
	forged[len(forged)-40]++

	var authors []int
	for _, body := range [][]byte{forged, genuine, genuine} {
		receiver.Step(w.now, w.id(1), protocols.Overlay, slices.Clone(body))
		authors = append(authors, w.index(receiver.LastAuthor()))
	}
	if want := []int{1, 0, 1}; !slices.Equal(authors, want) {
		t.Errorf("the authors of a forgery, a frame and its replay are %v, want %v", authors, want)
	}
}

func TestForwarderCarriesTheLargestMessageAndCannotReadIt(t *testing.T) {
	w := newNetwork(t, 3, upTo(3)).link(0, 1, 2).run(2 * second)
	w.tamper = func(f frame) []frame {
		if bytes.Contains(f.body, []byte("a secret")) {
			t.Fatalf("node %d received the plaintext", f.to)
		}
		return []frame{f}
	}
	message := strings.Repeat("a secret", MaxMessage/8)
	w.send(0, 2, protocols.Module, message)
	w.run(2 * second)
	if got := w.nodes[2].inbox[0]; len(got) != 1 || got[0] != message {
		t.Errorf("received %d messages, want exactly the message of %d bytes", len(got), len(message))
	}
}

func TestConversationMovesBetweenLinkAndRoute(t *testing.T) {
	w := newNetwork(t, 3, upTo(3)).link(0, 1, 2, 0).run(2 * second)
	w.send(0, 2, protocols.Module, "lost with the link")
	w.run(1).setLink(0, 2, false)
	w.run(second).send(0, 2, protocols.Module, "forwarded")
	if s := w.status(0, 2); s.Path != Forwarded {
		t.Fatalf("status without the link = %+v, want forwarded", s)
	}
	downs := w.nodes[0].downs[2]
	w.run(1).link(0, 2).run(second)
	want := []string{"lost with the link", "forwarded"}
	if got := w.nodes[2].inbox[0]; !slices.Equal(got, want) {
		t.Errorf("received %q, want %q", got, want)
	}
	if s := w.status(0, 2); s.Path != Direct || w.nodes[0].downs[2] != downs {
		t.Errorf("status with the link = %+v, want direct without another Down event", s)
	}
}

func TestNeighborsSeeKilledNodeDownImmediately(t *testing.T) {
	w := newNetwork(t, 4, upTo(4)).link(0, 1, 2, 3, 0, 2).link(1, 3).run(2 * second)
	w.kill(3)
	for range 60 {
		for i := range 3 {
			if s := w.status(i, 3); w.nodes[i].up[3] || s.Path != Unreachable {
				t.Fatalf("at %d ms node %d shows the dead node as %+v, want down", w.now, i, s)
			}
		}
		w.run(second / 2)
	}
}

// The forwarder keeps claiming a link to the far end, and nobody sends any messages.
func TestIdleBlackHoleIsNoticedAndEnds(t *testing.T) {
	w := newNetwork(t, 3, upTo(3)).link(0, 1, 2).run(120 * second)
	if downs := w.nodes[0].downs[2]; downs > 0 {
		t.Fatalf("an idle peer was reported down %d times, want never", downs)
	}

	w.tamper = func(f frame) []frame {
		if f.from == 2 || f.to == 2 {
			return nil
		}
		return []frame{f}
	}
	w.run(25 * second)
	if s := w.status(0, 2); w.nodes[0].up[2] || s.Path != Unreachable || !s.Silent {
		t.Fatalf("status after 25 s = %+v, want down and silent", s)
	}

	w.tamper = nil
	w.run(30*second).wantConnected(second, 0, 1, 2)
}

func TestNeighborThatDoesNotAcknowledgeIsDown(t *testing.T) {
	w := newNetwork(t, 2, upTo(2)).link(0, 1).run(second)
	w.tamper = func(frame) []frame { return nil }
	w.send(0, 1, protocols.Module, "hello")
	w.run(15 * second)
	if s := w.status(0, 1); w.nodes[0].up[1] || !s.Silent {
		t.Fatalf("status after 15 s = %+v, want down and silent", s)
	}

	w.tamper = nil
	w.run(30*second).wantConnected(second, 0, 1)
}

func TestOverflowIsReportedAsUp(t *testing.T) {
	w := newNetwork(t, 2, upTo(2)).link(0, 1).run(second)
	ups := w.nodes[0].ups[1]
	for range acked.MaxOutbox + 1 {
		w.send(0, 1, protocols.Module, "x")
	}
	w.run(second)
	if got := w.nodes[0].ups[1] - ups; got != 1 {
		t.Errorf("%d Up events after an overflow, want 1", got)
	}
}

// Node 1 is not told that the link went down, as happens when a process restarts quickly.
func TestRestartIsReportedAsUpAcrossForwarders(t *testing.T) {
	w := newNetwork(t, 4, upTo(4)).link(0, 1, 2, 3).run(600 * second)
	ups := w.nodes[3].ups[0]
	w.start(0)
	w.handle(0, w.nodes[0].LinkUp(w.now, w.id(1)))
	w.run(10*second).wantConnected(second, upTo(4)...)
	if w.nodes[3].ups[0] == ups {
		t.Error("the far end got no Up event for the restarted node")
	}
}

func TestNodeWithAnOldDiskIsForwardedAgain(t *testing.T) {
	w := newNetwork(t, 3, upTo(3))
	backup := w.nodes[0].disk
	for range 5 {
		w.start(0)
	}
	w.link(0, 1, 2).run(10 * second).kill(0)
	w.nodes[0].disk = backup
	w.start(0)
	w.link(0, 1).run(10*second).wantConnected(second, 0, 1, 2)
}

// Node 1 is on the shortest route between nodes 0 and 2 of a ring, and it misbehaves during a roster change.
func TestByzantineForwarderCannotSeparateHonestNodes(t *testing.T) {
	level.Need(t, level.CI)
	var recorded []frame
	attacks := map[string]func(f frame) []frame{
		"drops": func(frame) []frame { return nil },
		"drops all but link states": func(f frame) []frame {
			const kindLinkState = 2
			if f.body[1] != kindLinkState {
				return nil
			}
			return []frame{f}
		},
		"corrupts": func(f frame) []frame {
			f.body[len(f.body)/2] ^= 1
			return []frame{f}
		},
		"replays": func(f frame) []frame {
			recorded = append(recorded, f)
			old := recorded[len(recorded)/2]
			old.at = f.at
			old.body = bytes.Clone(old.body)
			return []frame{old}
		},
	}

	for name, attack := range attacks {
		t.Run(name, func(t *testing.T) {
			w := newNetwork(t, 6, upTo(5), upTo(6)).link(0, 1, 2, 3, 4, 0).run(2 * second)
			w.tamper = func(f frame) []frame {
				if f.from == 1 && f.protocol == protocols.Overlay {
					return attack(f)
				}
				return []frame{f}
			}

			w.wantConnected(4*second, 0, 2, 3, 4)

			w.advance(3, 1)
			w.link(3, 5).run(10*second).wantConnected(4*second, 0, 2, 3, 4, 5)
			if got := w.nodes[2].inbox[0]; len(got) != 2 {
				t.Errorf("node 2 received %q from node 0, want each of two messages once", got)
			}
			w.wantFaultsOnlyOf(1)
		})
	}
}

func TestNeighborThatKeepsChangingItsRosterDisturbsNobody(t *testing.T) {
	level.Need(t, level.CI)
	w := newNetwork(t, 5, upTo(5)).link(0, 1, 2, 3, 4, 0).run(2 * second)
	all := xslices.Map(w.nodes, func(nd *node) Peer { return nd.card })
	for k := range 100 {
		w.handle(1, w.nodes[1].SetRoster(w.now, all[:4+k%2]))
		w.run(50)
	}
	if ups := w.nodes[0].ups[1]; ups > 1 {
		t.Errorf("100 announcements in 5 s caused %d Up events, want none", ups-1)
	}
	w.wantConnected(4*second, 0, 2, 3, 4)
	for _, j := range []int{2, 3, 4} {
		if downs := w.nodes[0].downs[j]; downs > 0 {
			t.Errorf("node 0 reported the honest node %d down %d times, want never", j, downs)
		}
	}
}

func TestMalformedMessagesAreFaults(t *testing.T) {
	w := newNetwork(t, 3, upTo(3)).link(0, 1, 2).run(2 * second)
	mallory := w.nodes[0]
	mallory.acked.Send(w.now, w.id(1), announcements, []byte("junk"))
	var e Effects
	mallory.handleSealed(w.now, mallory.mesh, mallory.mesh.sealed.Send(w.now, w.id(2), []byte("junk"), 0), &e)
	w.handle(0, e)
	w.run(second)

	for i, nd := range w.nodes[1:] {
		if len(nd.faults) != 1 || nd.faults[0].Kind != FaultMalformed {
			t.Errorf("node %d reported %+v, want one %s", 1+i, nd.faults, FaultMalformed)
		}
	}
	w.wantFaultsOnlyOf(0)
}

func TestNewRefusesBadConfigurationsAndRecords(t *testing.T) {
	w := newNetwork(t, 2, upTo(2))
	for name, spoil := range map[string]func(*Config){
		"no identity":        func(c *Config) { c.Identity = nil },
		"another's identity": func(c *Config) { c.Self = w.id(1) },
		"no overlay secret":  func(c *Config) { c.OverlaySecret = nil },
		"no randomness":      func(c *Config) { c.Rand = nil },
	} {
		cfg := w.nodes[0].config
		spoil(&cfg)
		if _, _, err := New(0, cfg, nil); !errors.Is(err, ErrConfig) {
			t.Errorf("%s: New = %v, want ErrConfig", name, err)
		}
	}
	damaged := []protocols.Record{{Key: "boot", Value: []byte{1}}}
	if _, _, err := New(0, w.nodes[0].config, damaged); !errors.Is(err, overlay.ErrRecord) {
		t.Errorf("New with a damaged record = %v, want overlay.ErrRecord", err)
	}
}

// FuzzStep lets node 3 inject arbitrary bytes into each layer of a line 0-1-2-3. The other nodes must stay connected,
// and must blame nobody else.
func FuzzStep(f *testing.F) {
	f.Add(uint8(0), []byte{1})
	f.Fuzz(func(t *testing.T, layer uint8, data []byte) {
		if len(data) == 0 || len(data) > overlay.MaxBody {
			data = []byte{0} // what no layer can send
		}
		w := newNetwork(t, 4, upTo(4)).link(0, 1, 2, 3).run(2 * second)
		mallory := w.nodes[3]
		var e Effects
		switch layer % 5 {
		case 0:
			e.Send = []protocols.Envelope{{To: w.id(2), Protocol: protocols.Module, Body: data}}
		case 1:
			e.Send = []protocols.Envelope{{To: w.id(2), Protocol: protocols.Overlay, Body: data}}
		case 2:
			mallory.handleOverlay(w.now, mallory.mesh, mallory.mesh.overlay.Originate(w.now, w.id(0), data, 0), &e)
		case 3:
			mallory.handleSealed(w.now, mallory.mesh, mallory.mesh.sealed.Send(w.now, w.id(0), data, 0), &e)
		case 4:
			mallory.acked.Send(w.now, w.id(2), announcements, data)
		}
		w.handle(3, e)
		w.run(second).wantConnected(second, 0, 1, 2)
		mallory.faults = nil
		w.wantFaultsOnlyOf(3)
	})
}

// FuzzOperations calls a machine in an arbitrary order, with rosters that may omit it or list it twice.
func FuzzOperations(f *testing.F) {
	f.Add([]byte{0, 1, 0, 6, 4, 200, 2, 0b1110, 3, 2, 4, 200, 1, 1})
	f.Fuzz(func(t *testing.T, script []byte) {
		w := newNetwork(t, 4, upTo(4))
		for step := range slices.Chunk(script[:min(len(script), 60)&^1], 2) {
			i, j := int(step[1])/4%4, int(step[1])%4
			switch step[0] % 5 {
			case 0, 1:
				w.setLink(i, j, step[0]%5 == 0)
			case 2:
				var roster []Peer
				for bit := range 8 {
					if step[1]>>bit&1 == 1 {
						roster = append(roster, w.nodes[bit%4].card)
					}
				}
				node := int(step[0]) / 5 % 4
				w.handle(node, w.nodes[node].SetRoster(w.now, roster))
			case 3:
				w.send(i, j, protocols.Module, "hello")
			case 4:
				w.run(10 * protocols.Time(step[1]))
			}
		}
		for i := range w.nodes {
			w.advance(i, 0)
		}
		w.link(0, 1, 2, 3).run(20*second).wantConnected(2*second, upTo(4)...)
		w.wantFaultsOnlyOf()
	})
}

// Nodes 0 and 1 have no link, so their handshake arrives over several routes. Those copies must not look like a loss.
func TestMissingLinkCausesNoFlood(t *testing.T) {
	w := newNetwork(t, 4, upTo(4)).link(0, 2, 1, 3, 0).run(3 * second)
	w.wantConnected(second, upTo(4)...)
	for i, nd := range w.nodes {
		if floods := nd.mesh.overlay.Stats().Floods; floods > 0 {
			t.Errorf("node %d flooded %d frames, want none", i, floods)
		}
	}
}

// The node stops just after the first link states, so the routes to it stay for almost five seconds.
func TestStoppedNodeCostsEachLinkAFewFrames(t *testing.T) {
	const n = 8
	w := newNetwork(t, n, upTo(n))
	frames := 0
	eachPair(upTo(n), func(i, j int) { w.link(i, j) })
	w.run(joinDelay + 10*latency)
	w.tamper = func(f frame) []frame {
		if f.protocol == protocols.Overlay {
			frames++
		}
		return []frame{f}
	}

	w.kill(0)
	const most = 4 * (n - 1) * (n - 2) // a routed handshake, two short floods and a link state
	w.run(9 * second)
	if frames > most {
		t.Errorf("the overlay took %d frames, want at most %d", frames, most)
	}
}

func TestNodeWithoutARouteCausesNoFlood(t *testing.T) {
	w := newNetwork(t, 3, upTo(3)).link(0, 1, 2, 0).run(3 * second)
	w.kill(2) // node 0 begins a handshake, because node 1 still claims its link
	w.run(6 * second)
	before := w.nodes[0].mesh.overlay.Stats().Floods

	w.run(60 * second)
	if after := w.nodes[0].mesh.overlay.Stats().Floods; before == 0 || after > before {
		t.Errorf("%d floods while there was a route and %d later, want some and none", before, after-before)
	}
}

// TestBusyChannelDoesNotHideALossOnAnother checks rule timing-4 while acknowledgements keep restarting the peer's
// timer.
func TestBusyChannelDoesNotHideALossOnAnother(t *testing.T) {
	level.Need(t, level.CI)
	large := strings.Repeat(".", 5_000)
	tests := map[string]struct {
		links     []int
		isForever bool // the first hop loses every copy
	}{
		"a direct link loses a frame":    {links: []int{0, 2, 1, 3}},
		"the only route loses a frame":   {links: []int{0, 1, 2, 3}},
		"a forwarder drops large frames": {links: []int{0, 1, 2, 3, 0}, isForever: true},
	}
	pairs := [][2]protocols.Protocol{{protocols.Echo, protocols.Module}, {protocols.Module, protocols.Sign}}

	for name, test := range tests {
		for _, pair := range pairs {
			t.Run(fmt.Sprint(name, pair), func(t *testing.T) {
				w := newNetwork(t, 4, upTo(4)).link(test.links...).run(10 * second)
				hasLost := false
				var hop int // the receiver of the first lost frame
				w.tamper = func(f frame) []frame {
					if len(f.body) > len(large) && (!hasLost || (test.isForever && f.to == hop)) {
						hasLost = true
						hop = f.to
						return nil
					}
					return []frame{f}
				}

				w.send(0, 2, pair[0], large)
				for end := w.now + 5*second; w.now < end; w.run(second / 2) {
					w.send(0, 2, pair[1], "small")
				}

				if !hasLost {
					t.Error("no frame was lost")
				}
				if !slices.Contains(w.nodes[2].inbox[0], large) {
					t.Error("the large message didn't arrive")
				}
				w.wantFaultsOnlyOf()
			})
		}
	}
}

// TestThrottleLetsThePollOfAStuckChannelPass checks rule timing-4 when each poll is due together with an
// acknowledgement.
func TestThrottleLetsThePollOfAStuckChannelPass(t *testing.T) {
	w := newNetwork(t, 3, upTo(3)).link(0, 1, 2).run(10 * second)
	large := strings.Repeat(".", 5_000)
	bulk := strings.Repeat(".", 200_000)
	healsAt := w.now + 12*second
	w.tamper = func(f frame) []frame {
		if len(f.body) > len(large) && w.now < healsAt {
			return nil
		}
		return []frame{f}
	}

	w.send(0, 2, protocols.Echo, large)
	hasSentBulk := false
	for ; w.now < healsAt+15*second; w.run(second / 2) {
		w.send(0, 2, protocols.Module, "small")
		w.run(2*latency).send(2, 0, protocols.Echo, "reply")
		if w.now >= healsAt && !hasSentBulk {
			w.send(0, 2, protocols.Sign, bulk)
			w.run(second / 2)
			if !slices.Contains(w.nodes[2].inbox[0], bulk) {
				t.Error("another channel is throttled too")
			}
			hasSentBulk = true
		}
	}

	if !slices.Contains(w.nodes[2].inbox[0], large) {
		t.Error("the lost message didn't arrive")
	}
}

// TestForwarderCannotSuppressTheReportsOfAStuckChannel checks rule timing-4 in a ring. The forwarder drops large
// frames, and what node 2 sends just after a poll. It can recognize a poll, because that arrives as a flood or off the
// best route.
func TestForwarderCannotSuppressTheReportsOfAStuckChannel(t *testing.T) {
	level.Need(t, level.CI)
	for _, isAnswered := range []bool{false, true} {
		w := newNetwork(t, 4, upTo(4)).link(0, 1, 2, 3, 0).run(10 * second)
		large := strings.Repeat(".", 5_000)
		forwarder := w.index(w.status(0, 2).Via[0])
		polls := 0
		dropsUntil := w.now
		w.tamper = func(f frame) []frame {
			if attempts := w.nodes[0].acked.Attempts(w.id(2), protocols.Sign); attempts > polls {
				polls = attempts
				dropsUntil = w.now + 3*latency + 1
			}
			if f.from == forwarder && (len(f.body) > len(large) || (f.to == 0 && w.now < dropsUntil)) {
				return nil
			}
			return []frame{f}
		}

		w.send(0, 2, protocols.Sign, large)
		hasArrived := func() bool { return slices.Contains(w.nodes[2].inbox[0], large) }
		for end := w.now + 60*second; w.now < end && !hasArrived(); w.run(4 * latency) {
			w.send(0, 2, protocols.Echo, "small")
			if isAnswered {
				w.send(2, 0, protocols.Sign, "small")
			}
		}

		if !hasArrived() {
			t.Errorf("node 2 sends on the stuck channel = %t: nothing arrived after %d polls", isAnswered, polls)
		}
	}
}

// TestCopiesDoNotFillAThinRoute checks rule timing-4 on lossless links, with one route and with two.
func TestCopiesDoNotFillAThinRoute(t *testing.T) {
	level.Need(t, level.CI)
	const size, rate = 900_000, 8 // kB/s
	for _, links := range [][]int{{0, 1, 2, 3}, {0, 1, 2, 3, 0}} {
		w := newNetwork(t, 4, upTo(4)).link(links...).run(10 * second)
		var pipes [4][4]pipe
		w.tamper = func(f frame) []frame {
			f.at = pipes[f.from][f.to].carry(f, rate)
			return []frame{f}
		}

		w.send(0, 2, protocols.Module, strings.Repeat(".", size))
		w.run(size / rate * 3 / 2)
		if len(w.nodes[2].inbox[0]) != 1 {
			t.Errorf("links %v: the message didn't arrive within 1.5 times its transfer time on one link", links)
		}
	}
}
