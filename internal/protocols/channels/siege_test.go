package channels

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// A topology says which of n nodes are faulty, and which pairs i < j have a link.
type topology struct {
	name     string
	n        int
	isFaulty func(i int) bool
	isLinked func(i, j int) bool
}

// hubs returns a topology in which the first count nodes link to everyone. The first f of them are faulty.
func hubs(name string, n, count int) topology {
	return topology{
		name:     name,
		n:        n,
		isFaulty: func(i int) bool { return i < protocols.MaxFaulty(n) },
		isLinked: func(i, _ int) bool { return i < count },
	}
}

func manyHubs(n int) topology { return hubs("2f+1 hubs", n, 2*protocols.MaxFaulty(n)+1) }
func fewHubs(n int) topology  { return hubs("f+1 hubs", n, protocols.MaxFaulty(n)+1) }

// ring returns a topology in which each node links to reach nodes on either side. Every third node is faulty, up to f,
// and those also link to each other.
func ring(name string, n, reach int) topology {
	isFaulty := func(i int) bool { return i%3 == 0 && i/3 < protocols.MaxFaulty(n) }
	return topology{
		name:     name,
		n:        n,
		isFaulty: isFaulty,
		isLinked: func(i, j int) bool { return min(j-i, n-j+i) <= reach || (isFaulty(i) && isFaulty(j)) },
	}
}

// shortcut returns an honest line with a faulty shortcut. The only route from 1 to 4 takes the shortcut.
//
//	1 - 2 - 3 - 4 - 5 - 6
//	     \     /
//	        0
func shortcut() topology {
	return topology{
		name:     "shortcut",
		n:        7,
		isFaulty: func(i int) bool { return i == 0 },
		isLinked: func(i, j int) bool { return (i > 0 && j == i+1) || (i == 0 && (j == 2 || j == 4)) },
	}
}

// A siege is a network with unlimited bandwidth and colluding forwarders. Their links have a round trip of 40 ms and
// the others of 160 ms, so the cheapest routes are the faulty ones.
type siege struct {
	*network
	topology
	faulty, honest []int
	byRank         []int    // the node at each roster index
	pairs          [][2]int // senders and receivers that are honest and have no link
	victims        [2]int   // the pair that targeted attacks pick on

	// The attack. Faulty nodes don't forward floods once intercept is set, and pass each routed frame to it once.
	intercept   func(f frame, src, dst int) []frame
	onFlood     func(f frame, src, dst int) []frame // sees floods sent to faulty nodes, and returns extra frames
	everySecond []func()
	isMute      bool // whether faulty nodes have stopped sending frames of their own

	intercepted map[string]bool
}

func newSiege(t *testing.T, layout topology) *siege {
	all := upTo(layout.n)
	s := &siege{network: newNetwork(t, layout.n, all), topology: layout, intercepted: map[string]bool{}}
	s.tamper = s.carry
	s.faulty = slices.DeleteFunc(upTo(s.n), func(i int) bool { return !s.isFaulty(i) })
	s.honest = slices.DeleteFunc(upTo(s.n), s.isFaulty)
	s.byRank = slices.SortedFunc(slices.Values(all), func(a, b int) int {
		return strings.Compare(string(s.id(a)), string(s.id(b)))
	})

	eachPair(all, func(i, j int) {
		if i < j && s.isLinked(i, j) {
			s.link(i, j)
		}
	})
	eachPair(s.honest, func(i, j int) {
		if !s.links[[2]int{i, j}] {
			s.pairs = append(s.pairs, [2]int{i, j})
		}
	})
	s.victims = s.pairs[len(s.pairs)/2]
	s.run(150 * second)
	return s
}

// carry returns what arrives instead of a frame.
func (s *siege) carry(f frame) []frame {
	const srcOffset, dstOffset, idEnd = 10, 12, 30 // in the encoding of an overlay frame
	if !s.isFaulty(f.from) && !s.isFaulty(f.to) {
		f.at += 60
		return []frame{f}
	}
	if s.isMute && s.isFaulty(f.from) && !s.isFaulty(f.to) && f.protocol != protocols.Overlay {
		return nil
	}
	if s.intercept == nil || !f.isForwarded() {
		return []frame{f}
	}

	src := s.byRank[binary.BigEndian.Uint16(f.body[srcOffset:])]
	dst := s.byRank[binary.BigEndian.Uint16(f.body[dstOffset:])]
	id := string(f.body[srcOffset:idEnd])
	switch {
	case !s.isFaulty(f.from) && !f.isRouted() && s.onFlood != nil:
		return append(s.onFlood(f, src, dst), f)
	case s.isFaulty(f.to):
		return []frame{f}
	case !f.isRouted() || (s.isFaulty(src) && s.isMute):
		return nil
	case s.intercepted[id]:
		return []frame{f}
	}
	s.intercepted[id] = true
	return s.intercept(f, src, dst)
}

func (s *siege) areVictims(src, dst int) bool {
	return s.victims == [2]int{src, dst} || s.victims == [2]int{dst, src}
}

// wait runs the network and the attack.
func (s *siege) wait(duration protocols.Time) {
	for range duration / second {
		for _, act := range s.everySecond {
			act()
		}
		s.run(second)
	}
}

// deliver sends a 10 kB message between each pair, and returns how long the slowest one took.
func (s *siege) deliver(pairs [][2]int, within protocols.Time) protocols.Time {
	s.Helper()
	for _, pair := range pairs {
		s.nodes[pair[1]].inbox[pair[0]] = nil
		s.send(pair[0], pair[1], protocols.Module, strings.Repeat(".", 10_000))
	}

	start := s.now
	missing := slices.Clone(pairs)
	for len(missing) > 0 {
		if s.now >= start+within {
			s.Fatalf("the messages for %v are missing after %d s", missing, within/second)
		}
		s.wait(second)
		missing = slices.DeleteFunc(missing, func(pair [2]int) bool { return s.received(pair[0], pair[1]) > 0 })
	}
	return s.now - start
}

// wantDelivery delivers two rounds of messages. The second finds the budgets spent.
func (s *siege) wantDelivery(pairs [][2]int, within protocols.Time) {
	s.Helper()
	first := s.deliver(pairs, within)
	next := s.deliver(pairs, within)
	s.Logf("the messages took %d s, then %d s, with a limit of %d s", first/second, next/second, within/second)
	s.wantFaultsOnlyOf(s.faulty...)
}

// salvageBound returns the bound from "Eventual delivery" in docs/spec/transport.md, for one frame of 10 kB.
func (s *siege) salvageBound() protocols.Time {
	const bytes, bytesPerSecond = 13_600, 2 << 10
	routes := max(protocols.MaxFaulty(s.n)+1, 2)
	links := len(s.links) + s.n - 2 + routes // a flood crosses links both ways, and the routes share no forwarders
	saving := protocols.Time((s.n-1)*bytes*links/bytesPerSecond) * second
	return 15*second + 2*minute + protocols.Time(routes+1)*10*second + saving
}
