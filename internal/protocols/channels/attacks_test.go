package channels

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/protocols"
)

// A tactic is one step of an attack. Later steps replace siege.intercept, and keep the other effects of earlier ones.
type tactic func(s *siege)

// Forwarders can only tell frames apart by size. These are the limits for handshakes, and for acknowledgements and
// polls.
const maxHandshakeFrame, maxControlFrame = 300, 600

func delayed(f frame, delay protocols.Time) []frame {
	f.at += delay
	return []frame{f}
}

func dropAll(s *siege) { s.intercept = func(frame, int, int) []frame { return nil } }

// passUpTo delays the frames up to the given size, and drops the others.
func passUpTo(size int, delay protocols.Time) tactic {
	return func(s *siege) {
		s.intercept = func(f frame, _, _ int) []frame {
			if len(f.body) > size {
				return nil
			}
			return delayed(f, delay)
		}
	}
}

// fakeCongestion raises the delay to 1.5 s so gradually that nothing times out, but the round-trip estimates grow.
func fakeCongestion(s *siege) {
	for delay := protocols.Time(150); delay <= 1_600; delay += 50 {
		passUpTo(overlay.MaxFrame, min(delay, 1_500))(s)
		for _, pair := range append([][2]int{{s.victims[0], s.faulty[0]}}, s.pairs...) {
			s.send(pair[0], pair[1], protocols.Log, "ordinary traffic")
		}
		s.wait(3 * second)
	}
}

// goMute leaves messages to the faulty nodes unacknowledged, so those conversations look congested too.
func goMute(s *siege) {
	s.isMute = true
	for _, i := range s.honest {
		for _, j := range s.faulty {
			s.send(i, j, protocols.Log, "ordinary traffic")
		}
	}
	s.wait(4 * second)
}

// changeCosts makes the faulty nodes announce random costs for their links every five seconds.
func changeCosts(s *siege) {
	random := rand.New(rand.NewPCG(1, 2))
	rtts := []protocols.Time{10, 10, overlay.Relayed}
	s.everySecond = append(s.everySecond, func() {
		if s.now/second%5 != 0 {
			return
		}
		eachPair(upTo(s.n), func(i, j int) {
			s.claimRTT(i, j, rtts[random.IntN(len(rtts))])
		})
	})
}

// surround makes every other faulty node claim slow links, so that the routes at both ends of the list are faulty.
func surround(s *siege) {
	s.everySecond = append(s.everySecond, func() {
		for k := 1; k < len(s.faulty); k += 2 {
			for _, j := range s.honest {
				s.claimRTT(s.faulty[k], j, second)
			}
		}
	})
	s.wait(5 * minute) // a change in cost waits for the next link state
}

// claimRTT sets the round trip that node i announces for its link to j, if i is faulty and j is an honest neighbor.
func (s *siege) claimRTT(i, j int, rtt protocols.Time) {
	if nd := s.nodes[i]; s.isFaulty(i) && !s.isFaulty(j) && s.links[[2]int{i, j}] {
		var e Effects
		nd.handleOverlay(s.now, nd.mesh, nd.mesh.overlay.Link(s.now, s.id(j), linkUp, rtt), &e)
		s.handle(i, e)
	}
}

// onlyVictims applies a tactic to the victims, and treats other frames as before.
func onlyVictims(attack tactic) tactic {
	return func(s *siege) {
		before := s.intercept
		attack(s)
		after := s.intercept
		s.intercept = func(f frame, src, dst int) []frame {
			if s.areVictims(src, dst) {
				return after(f, src, dst)
			}
			return before(f, src, dst)
		}
	}
}

// Indexes into siege.victims.
const sender, receiver = 0, 1

// chatter makes one victim send the other a message on another channel at the given interval, which gives the
// forwarders more frames to keep.
func chatter(from, size int, seconds protocols.Time) tactic {
	return func(s *siege) {
		s.everySecond = append(s.everySecond, func() {
			if s.now/second%seconds == 0 {
				s.send(s.victims[from], s.victims[1-from], protocols.Log, strings.Repeat(".", size))
			}
		})
	}
}

// trickle drops polls, and spaces out each pair's data frames by a gap that grows to just below the timeout.
func trickle(firstGap protocols.Time) tactic {
	return func(s *siege) {
		const maxGap = 4_500
		lastAt := map[[2]int]protocols.Time{}
		gaps := map[[2]int]protocols.Time{}
		s.intercept = func(f frame, src, dst int) []frame {
			pair := [2]int{src, dst}
			if len(f.body) <= maxControlFrame {
				isPoll := len(f.body) > maxHandshakeFrame && lastAt[pair] > s.now
				if isPoll {
					return nil
				}
				return []frame{f}
			}

			gaps[pair] = min(max(gaps[pair]*9/8, firstGap), maxGap)
			f.at = max(lastAt[pair], f.at) + gaps[pair]
			lastAt[pair] = f.at
			return []frame{f}
		}
	}
}

// A hoard holds the frames that the forwarders have kept, by destination and oldest first.
type hoard map[int][]frame

// keepSmall drops large frames. It passes the given share of the small ones, and keeps the rest.
func keepSmall(s *siege, random *rand.Rand, pass float64) hoard {
	const maxSmallFrame = 3_000
	kept := hoard{}
	s.intercept = func(f frame, _, dst int) []frame {
		switch {
		case len(f.body) > maxSmallFrame:
		case random.Float64() < pass:
			return []frame{f}
		default:
			kept[dst] = append(kept[dst], f)
		}
		return nil
	}
	return kept
}

// release removes up to count frames for a node, and schedules them a millisecond apart so that each gets a reply.
func (h hoard) release(to, count int, at protocols.Time) []frame {
	count = min(count, len(h[to]))
	frames := h[to][:count:count]
	h[to] = h[to][count:]
	for i := range frames {
		frames[i].at = at + protocols.Time(i)
	}
	return frames
}

// steer releases a kept frame whenever a victim is about to use an honest route, so that the reply uses up its turn.
// It reads the route from the victim's state, which a real attacker would have to infer.
func steer(s *siege) { releaseAtRandom(s, rand.New(rand.NewPCG(0, 0)), 0, 1, true) }

// improvise picks the parameters for releaseAtRandom.
func improvise(seed uint64) tactic {
	return func(s *siege) {
		random := rand.New(rand.NewPCG(seed, 7))
		pass := []float64{0, 0, 0.3, 0.7}[random.IntN(4)]
		release := []float64{0.1, 0.3, 1}[random.IntN(3)]
		releaseAtRandom(s, random, pass, release, random.IntN(2) == 0)
	}
}

// releaseAtRandom releases a kept frame to each victim with the given probability per second.
func releaseAtRandom(s *siege, random *rand.Rand, pass, release float64, onlyOnHonestRoute bool) {
	kept := keepSmall(s, random, pass)
	isFaulty := func(id protocols.NodeID) bool { return s.isFaulty(s.index(id)) }
	s.everySecond = append(s.everySecond, func() {
		eachPair(s.victims[:], func(i, j int) {
			route, _ := s.nodes[i].mesh.overlay.Route(s.id(j))
			isWaiting := onlyOnHonestRoute && slices.ContainsFunc(route.Hops, isFaulty)
			if !isWaiting && random.Float64() < release {
				s.inFlight = append(kept.release(i, 1, s.now), s.inFlight...)
			}
		})
	})
}

// spendSavings releases all the frames kept for the sender as soon as it floods, so that its acknowledgements use up
// what it saved for the retransmission. It ignores flooded replies, since the sender doesn't save up for those.
func spendSavings(s *siege) {
	const kindOffset, kindReply, kindShortReply = 1, 4, 5 // in the encoding of an overlay frame
	kept := keepSmall(s, rand.New(rand.NewPCG(0, 0)), 0)
	s.onFlood = func(f frame, src, dst int) []frame {
		isReply := f.body[kindOffset] == kindReply || f.body[kindOffset] == kindShortReply
		if isReply || s.victims != [2]int{src, dst} {
			return nil
		}
		return kept.release(src, len(kept[src]), f.at+latency)
	}
}

// takeReplies delivers a kept frame along with each flood, so that the wrong frame gets the flooded reply.
func takeReplies(s *siege) {
	kept := keepSmall(s, rand.New(rand.NewPCG(0, 0)), 0)
	s.onFlood = func(f frame, src, dst int) []frame {
		if !s.areVictims(src, dst) || !s.links[[2]int{f.to, dst}] {
			return nil
		}
		return append(kept.release(dst, 1, f.at+latency), frame{
			at:       f.at + latency,
			from:     f.to,
			to:       dst,
			protocol: f.protocol,
			body:     slices.Clone(f.body),
		})
	}
}

// restartSender makes the sender start over without sessions or routes.
func restartSender(s *siege) {
	i := s.victims[sender]
	s.kill(i)
	s.start(i)
	for j := range s.n {
		if i != j && s.isLinked(min(i, j), max(i, j)) {
			s.link(i, j)
		}
	}
}

// spoilSessions passes only handshakes until the victims have rekeyed. Each of them is left with a session that the
// other never confirmed and has since forgotten.
func spoilSessions(s *siege) {
	passUpTo(maxHandshakeFrame, 0)(s)
	s.wait(15 * minute)
}
