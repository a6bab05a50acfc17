//go:build legacy

package dkg

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/chilldkg/cheat"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/protocols"
)

var (
	full  = flag.Bool("full", false, "every fault in every place, not a sample")
	every = flag.Uint64("every", 3, "tests with many cases run every so many-th of them; 1: all")
)

// byzantine is what a faulty member does: it changes the broadcasts
// of an otherwise correct one. nil leaves them alone.
type byzantine struct {
	name      string
	broadcast func(w *network, self int, topic string, payload []byte) []byte // nil result: nothing
	speak     func(w *network, self int, id SessionID) []byte                 // complaint to broadcast in each session
	wakes     protocols.Time                                                  // down until then
	crashes   int                                                             // killed so often, at random
	slow      bool                                                            // found out by the time-out alone
	unseen    bool                                                            // may do no harm
	accuses   bool                                                            // every other member, at once
}

// spoilt is a first message with wrong shares for the given participants, which
// passes all public checks.
func spoilt(w *network, from int, id SessionID, victims func(participant, t int) bool) []byte {
	s := w.nodes[from].M.sessions[id]
	host := hostSecret(from)
	m1, err := cheat.Deal(host[:], s.params.Hosts(), chilldkg.SessionID(id), bytes.Repeat([]byte{7}, 32),
		func(i int) bool { return victims(i, s.ceremony.T) })
	if err != nil {
		w.Fatal(err)
	}
	return m1
}

func spoilShares(victims func(self int) func(participant, t int) bool) func(*network, int, string, []byte) []byte {
	return func(w *network, self int, topic string, payload []byte) []byte {
		if id, part, _ := ParseTopic(topic); part == PartM1 {
			return spoilt(w, self, id, victims(self))
		}
		return payload
	}
}

// spoils changes the broadcasts of one part.
func spoils(which string, spoil func(payload []byte) []byte) func(*network, int, string, []byte) []byte {
	return func(_ *network, _ int, topic string, payload []byte) []byte {
		if _, part, _ := ParseTopic(topic); part == which {
			return spoil(bytes.Clone(payload))
		}
		return payload
	}
}

func flipLast(p []byte) []byte { p[len(p)-1] ^= 1; return p }

// forge is a complaint of participant author that is right in all but the proof,
// as far as the members deal honestly.
func forge(w *network, s *session, author, accused int) []byte {
	c := make([]byte, chilldkg.ComplaintSize)
	c[3], c[7] = byte(author), byte(accused)
	public, _ := chilldkg.HostPubkeyGen(bytes.Repeat([]byte{5}, 32))
	copy(c[8:], public[:])
	c[50] = 1
	dealing := honestM1(w, s, accused)
	hash, sig := testNotary.Hash(dealing), signBroadcast(nodeID(s.members[accused]), Topic(s.id, PartM1), dealing)
	return slices.Concat(c, hash[:], sig[:])
}

// honestM1 is what participant i of s deals if it is honest.
func honestM1(w *network, s *session, i int) []byte {
	host := hostSecret(s.members[i])
	seed := memberkey.Hash(dealTag, host[:], s.id[:])
	m1, err := s.params.Deal(host[:], chilldkg.SessionID(s.id), seed[:])
	if err != nil {
		w.Fatal(err)
	}
	return m1
}

// complains makes a complaint from the places of author and accused.
func complains(make func(w *network, s *session, self, other int) []byte) func(*network, int, SessionID) []byte {
	return func(w *network, self int, id SessionID) []byte {
		s := w.nodes[self].M.sessions[id]
		return make(w, s, s.self, (s.self+1)%len(s.ids))
	}
}

// The faults of CRYPTO section 7, rows 36 to 40, and silence.
var faults = []byzantine{
	{name: "bad share to one", broadcast: spoilShares(func(self int) func(int, int) bool {
		return func(i, _ int) bool { return i == (self+1)%4 || i == (self+2)%4 && self > 3 }
	}), unseen: true},
	{name: "bad share to t-1", broadcast: spoilShares(func(int) func(int, int) bool {
		return func(i, t int) bool { return i < t-1 }
	})},
	{name: "bad share to all", broadcast: spoilShares(func(int) func(int, int) bool {
		return func(int, int) bool { return true }
	})},
	{name: "short M1", broadcast: spoils(PartM1, func(p []byte) []byte { return p[1:] })},
	{name: "bad nonce proof", broadcast: spoils(PartM1, flipLast)},
	{name: "complaint without proof", speak: complains(forge)},
	{name: "complaint in another's name", speak: complains(func(w *network, s *session, self, other int) []byte {
		return forge(w, s, other, self)
	})},
	{name: "complaint about itself", speak: complains(func(w *network, s *session, self, _ int) []byte {
		return forge(w, s, self, self)
	})},
	{name: "short complaint", speak: complains(func(w *network, s *session, self, other int) []byte {
		return forge(w, s, self, other)[1:]
	})},
	{name: "complaint twice", speak: complains(func(w *network, s *session, self, other int) []byte {
		c := forge(w, s, self, other)
		return append(c, c...)
	})},
	{name: "complaint about no message", speak: complains(func(w *network, s *session, self, other int) []byte {
		c := forge(w, s, self, other)
		c[len(c)-1] ^= 1
		return c
	})},
	{name: "silent from the start", slow: true, broadcast: func(*network, int, string, []byte) []byte { return nil }},
	{name: "silent after M1", slow: true, broadcast: spoils(PartSignature, func([]byte) []byte { return nil })},
	{name: "late", wakes: minute / 2, unseen: true},
	{name: "too late", wakes: 2 * minute, slow: true, unseen: true},
	{name: "crashes", crashes: 12, unseen: true},
	{name: "bad signature", broadcast: spoils(PartSignature, flipLast)},
	{name: "accuses everybody", unseen: true, accuses: true},
}

// byzantineNetwork is a network in which some members are faulty. The others accuse after a minute of silence.
func byzantineNetwork(t testing.TB, n int, seed uint64, faulty map[int]byzantine) *network {
	w := newNetwork(t, n, seed)
	for i, nd := range w.nodes {
		if _, bad := faulty[i]; !bad {
			w.honest = append(w.honest, i)
		}
		nd.cfg.Silence, w.crashes[i] = minute, faulty[i].crashes
		w.Start(i)
		if wakes := faulty[i].wakes; wakes > 0 {
			w.Stop(i)
			w.After(wakes, -1, func() { w.restart(i) })
		}
	}
	w.tamper = func(from int, topic string, payload []byte) []byte {
		b, bad := faulty[from]
		id, part, _ := ParseTopic(topic)
		if bad && b.accuses {
			s := w.nodes[from].M.sessions[id]
			w.accuse(from, s.run.ceremony.ID, slices.DeleteFunc(slices.Clone(s.ids), func(id protocols.NodeID) bool { return id == nodeID(from) }))
		}
		if bad && b.speak != nil && part == PartM1 {
			w.broadcast(from, Topic(id, PartComplaint), b.speak(w, from, id))
		}
		if bad && b.broadcast != nil {
			return b.broadcast(w, from, topic, payload)
		}
		return payload
	}
	return w
}

// finish starts c, if it does not run yet, and ends when the given nodes, by default the honest ones, have the same key.
// Then it checks what must hold at them, whatever the others do.
func (w *network) finish(c Ceremony, nodes ...int) {
	w.Helper()
	w.start(c)
	if nodes == nil {
		nodes = w.honest
	}
	agreed := func() bool {
		first, _ := w.preferred(nodes[0], c)
		return !slices.ContainsFunc(nodes, func(i int) bool {
			k, ok := w.preferred(i, c)
			return !ok || k.SessionID != first.SessionID
		})
	}
	if w.Until(60*minute, agreed); !agreed() {
		for _, i := range nodes {
			w.Logf("node %d: %+v", i, w.nodes[i].sessions())
		}
		w.Fatal("no key")
	}
	w.settle()
	w.requireHonest(c, nodes)
}

// requireHonest checks that the given nodes have one key, blame none of them, sign nothing that they complain about, and
// find the same state again after a restart.
func (w *network) requireHonest(c Ceremony, honest []int) {
	w.Helper()
	w.requireKeyOf(c, honest)
	blamed := func(id protocols.NodeID) bool {
		return slices.ContainsFunc(honest, func(i int) bool { return nodeID(i) == id })
	}
	for _, i := range honest {
		nd := w.nodes[i]
		for _, f := range nd.faults {
			if blamed(f.Culprit) {
				w.Fatalf("node %d blames %s: %s", i, f.Culprit, f.Kind)
			}
		}
		for _, v := range nd.sessions() {
			if slices.ContainsFunc(v.Culprits, blamed) || slices.ContainsFunc(v.Excluded, blamed) {
				w.Fatalf("node %d: %+v", i, v)
			}
		}
		for id := range nd.M.sessions {
			if nd.signed(id) && nd.said[Topic(id, PartComplaint)] != nil {
				w.Fatalf("node %d signed and complained", i)
			}
		}
		w.requireRestored(i)
	}
}

// One faulty member, of every kind and, at n = 4 with -every=1 and elsewhere with -full,
// in every place. Each kind is in some place at n = 4, and in one of the larger groups.
func TestM1OneFaulty(t *testing.T) {
	for n := 4; n <= 7; n++ {
		for k, b := range faults {
			if n > 4 && !*full && uint64(n+k)%*every != 0 {
				continue
			}
			t.Run(fmt.Sprintf("n=%d/%s", n, b.name), func(t *testing.T) {
				for place := range n {
					if !*full && (n > 4 && place != len(b.name)%n || n == 4 && uint64(place+k)%*every != 0) {
						continue
					}
					faulty := map[int]byzantine{place: b}
					w := byzantineNetwork(t, n, uint64(100*n+place), faulty)
					c := testCeremony("main", protocols.DefaultThreshold(n))
					w.finish(c)
					if !b.slow && w.Now >= minute {
						t.Fatalf("place %d: it took a time-out", place)
					}
					if first := w.key(w.honest[0], c); !b.unseen && slices.Contains(first.Participants, nodeID(place)) {
						t.Fatalf("place %d: the culprit has a share", place)
					}
				}
			})
		}
	}
}

// Two faulty members of seven: every pair of places, and a sample of the pairs of
// faults; all of them with -full.
func TestM1TwoFaulty(t *testing.T) {
	const n = 7
	seed, sampled := uint64(0), uint64(0)
	for a := range n {
		for b := range a {
			for x := range faults {
				for y := range faults {
					seed++
					if !*full {
						if (int(seed)*31+x+y)%197 != 0 {
							continue
						}
						if sampled++; sampled%*every != 0 {
							continue
						}
					}
					t.Run(fmt.Sprintf("%d: %s, %d: %s", a, faults[x].name, b, faults[y].name), func(t *testing.T) {
						faulty := map[int]byzantine{a: faults[x], b: faults[y]}
						w := byzantineNetwork(t, n, seed, faulty)
						w.finish(testCeremony("main", protocols.DefaultThreshold(n)))
					})
				}
			}
		}
	}
}

// Larger federations with as many faulty members as they stand, drawn at random.
func TestM1ManyFaulty(t *testing.T) {
	seeds := uint64(2)
	if *full {
		seeds = 100
	}
	for n := 8; n <= 13; n++ {
		for seed := range seeds {
			if !*full && (uint64(n)+seed)%*every != 0 {
				continue
			}
			t.Run(fmt.Sprintf("n=%d/%d", n, seed), func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, uint64(n)))
				faulty := make(map[int]byzantine)
				for _, i := range rng.Perm(n)[:protocols.MaxFaulty(n)] {
					faulty[i] = faults[rng.IntN(len(faults))]
					t.Logf("%d: %s", i, faulty[i].name)
				}
				w := byzantineNetwork(t, n, seed, faulty)
				w.finish(testCeremony("main", protocols.DefaultThreshold(n)))
			})
		}
	}
}

// The must-test of key generation: fifty members of which sixteen are faulty, drawn
// from all kinds and places. Without -full, five of sixteen.
func TestM2KeyGeneration(t *testing.T) {
	n := 16
	if *full {
		n = 50
	}
	rng := rand.New(rand.NewPCG(2, uint64(n)))
	faulty := make(map[int]byzantine)
	for k, i := range rng.Perm(n)[:protocols.MaxFaulty(n)] {
		faulty[i] = faults[(k*5+int(rng.Uint32()%2))%len(faults)]
		t.Logf("%d: %s", i, faulty[i].name)
	}
	w := byzantineNetwork(t, n, 2, faulty)
	c := testCeremony("main", protocols.DefaultThreshold(n))
	w.finish(c)
	k := w.key(w.honest[0], c)
	t.Logf("%d of %d faulty, a key of %d members in attempt %d", len(faulty), n, len(k.Participants), k.Attempt)
}

// Two liars, either of whom stops the attempt alone. Which one does differs from
// member to member with the order of deliveries, yet their accusations must add up.
func TestEitherStopsIt(t *testing.T) {
	fault := func(name string) byzantine {
		return faults[slices.IndexFunc(faults, func(b byzantine) bool { return b.name == name })]
	}
	for seed := uint64(6240); seed < 6260; seed += *every {
		faulty := map[int]byzantine{4: fault("bad share to one"), 6: fault("complaint without proof")}
		w := byzantineNetwork(t, 7, seed, faulty)
		w.finish(testCeremony("main", 5))
	}
}

// Honest members crash at random while one member is faulty, of each kind at least once.
func TestFaultyAndCrashes(t *testing.T) {
	for seed := uint64(0); seed < uint64(2*len(faults)); seed += min(*every, 2) {
		b := faults[int(seed)%len(faults)]
		place := int(seed) % 4
		faulty := map[int]byzantine{place: b}
		w := byzantineNetwork(t, 4, seed, faulty)
		for _, i := range w.honest {
			w.crashes[i] = 4
		}
		w.finish(testCeremony("main", 3))
	}
}

// The one victim of a bad share is killed at every point: it never signs what it complained about, and complains again with
// the same bytes.
func TestVictimCrashesAnywhere(t *testing.T) {
	for steps := range 3 {
		for batch, crashed := 0, true; crashed; batch += int(*every) {
			w := byzantineNetwork(t, 4, uint64(batch), map[int]byzantine{1: faults[0]})
			died := w.killAt(2, batch, steps)
			c := testCeremony("main", 3)
			w.finish(c)
			if crashed = *died; !crashed && batch < 20 {
				t.Fatalf("only %d points", batch)
			}
		}
	}
}

// All honest members reach the same verdicts, in whatever order complaints come.
func TestSameVerdicts(t *testing.T) {
	for seed := uint64(0); seed < 20; seed += *every {
		faulty := map[int]byzantine{0: faults[1], 5: faults[2]}
		w := byzantineNetwork(t, 7, seed, faulty)
		c := testCeremony("main", 5)
		w.finish(c)
		culprits := w.view(w.honest[0], c).Culprits // some were not cheated by 0, and may end it before the others complain
		for _, i := range w.honest {
			if v := w.view(i, c); v.Phase != PhaseFailed || v.Final || !slices.Equal(v.Culprits, culprits) || !slices.Contains(culprits, nodeID(5)) {
				t.Fatalf("seed %d: node %d: %+v", seed, i, v)
			}
		}
	}
}

// With exclusion switched off a verdict ends the ceremony, and silence nothing.
func TestNoExclusion(t *testing.T) {
	for _, b := range []byzantine{faults[2], faults[3], faults[10], faults[11]} {
		w := byzantineNetwork(t, 4, 70, map[int]byzantine{3: b})
		c := testCeremony("main", 3)
		c.Least = 4
		w.start(c)
		w.Run(30 * minute)
		for i := range 3 {
			if len(w.nodes[i].sessions()) != 1 || len(w.nodes[i].keys()) != 0 || len(all[Accused](w.nodes[i])) != 0 {
				t.Fatalf("%s: %+v", b.name, w.nodes[i].events)
			}
			v := w.view(i, c)
			if b.slow && v.Phase == PhaseFailed || b.unseen && v.Final || !b.slow && !b.unseen && (!v.Final || !slices.Equal(v.Culprits, []protocols.NodeID{nodeID(3)})) {
				t.Fatalf("%s: %+v", b.name, v)
			}
		}
	}
}

// Exclusion stops at the floors that the ceremony names.
func TestFloors(t *testing.T) {
	for name, row := range map[string]struct {
		n      int
		c      Ceremony
		faulty []int
		reason Reason
	}{
		"nobody may go": {4, Ceremony{T: 3, Least: 4}, []int{3}, ReasonFaulty},
		"all must sign": {4, Ceremony{T: 4}, []int{3}, ReasonFaulty},
		"one may go":    {7, Ceremony{T: 5, Least: 6}, []int{2, 3}, ReasonTooFew},
	} {
		t.Run(name, func(t *testing.T) {
			faulty := make(map[int]byzantine)
			var culprits []protocols.NodeID
			for _, i := range row.faulty {
				faulty[i] = faults[3]
				culprits = append(culprits, nodeID(i))
			}
			w := byzantineNetwork(t, row.n, 71, faulty)
			c := testCeremony("main", row.c.T)
			c.Least = row.c.Least
			w.start(c)
			w.Run(10 * minute)
			for _, i := range w.honest {
				v := w.view(i, c)
				sessions := w.nodes[i].sessions()
				last, failed := sessions[len(sessions)-1], all[Failed](w.nodes[i])
				if v.Phase != PhaseFailed || !slices.Equal(v.Culprits, culprits) || failed[len(failed)-1].Reason != row.reason || !last.Final || len(w.nodes[i].keys()) != 0 {
					t.Fatalf("node %d: %+v", i, sessions)
				}
			}
		})
	}
}

// More members are silent than may go: nobody is accused, since it may be we
// who are cut off. When one comes back the other one goes.
func TestTooManySilent(t *testing.T) {
	w := byzantineNetwork(t, 4, 72, nil)
	c := testCeremony("main", 3)
	w.Stop(2)
	w.Stop(3)
	w.start(c)
	w.Run(30 * minute)
	if v := w.view(0, c); v.Phase != PhaseSharing || len(v.Waiting) != 2 {
		t.Fatalf("%+v", v)
	}
	w.restart(2)
	w.finish(c, 0, 1, 2)
	// The one that is out learns it.
	w.restart(3)
	w.Run(minute)
	if f := all[Failed](w.nodes[3]); len(f) != 1 || f[0].Reason != ReasonExcluded || !w.view(3, c).Final {
		t.Fatalf("%+v", f)
	}
}

// Two members, for whom alone the time-out passes, accuse one that is gone and one that is only late.
// When that one is back they can still accuse another that goes silent: their word is needed.
func TestAccusingTheLateIsNoLoss(t *testing.T) {
	w := byzantineNetwork(t, 7, 76, nil)
	w.Stop(5)
	w.Stop(6)
	for _, i := range []int{2, 3} {
		w.nodes[i].cfg.Silence /= 2
		w.restart(i)
	}
	c := testCeremony("main", 5)
	w.start(c)
	w.Run(minute * 3 / 4)
	if by := w.accusers[c.ID]; len(by[nodeID(5)]) != 2 || len(by[nodeID(6)]) != 2 {
		t.Fatalf("accused: %v", by)
	}
	w.tamper = func(from int, topic string, payload []byte) []byte {
		if _, part, _ := ParseTopic(topic); from == 1 && part == PartSignature {
			return nil
		}
		return payload
	}
	w.restart(5)
	w.settle() // the late one is heard before the others lose patience
	w.finish(c, 0, 2, 3, 4, 5)
}

// The time-out begins again with each phase.
func TestTimeOfPhases(t *testing.T) {
	w := byzantineNetwork(t, 4, 77, nil)
	w.tamper = func(from int, topic string, payload []byte) []byte {
		if _, part, _ := ParseTopic(topic); from == 3 && part == PartSignature {
			return nil
		}
		return payload
	}
	w.Stop(3)
	c := testCeremony("main", 3)
	w.start(c)
	w.Run(minute * 3 / 4)
	w.restart(3)
	w.Run(minute * 3 / 4)
	if by := w.accusers[c.ID]; len(by) > 0 {
		t.Errorf("accused: %v", by)
	}
	w.Run(minute / 2)
	if by := w.accusers[c.ID]; len(by[nodeID(3)]) != 3 {
		t.Errorf("accused: %v", by)
	}
}

// A member that hears of the ceremony when the others have gone on without
// somebody catches up with them.
func TestStartsLate(t *testing.T) {
	w := byzantineNetwork(t, 4, 73, map[int]byzantine{1: faults[3]})
	c := testCeremony("main", 3)
	for i := range 3 {
		w.begin(i, c)
	}
	w.settle()
	w.begin(3, c)
	w.finish(c, 0, 2, 3)
}

// A certificate that turns up when the others were about to go on without its
// last signer makes the key of the first attempt; all keep that one, and nobody
// is worse off for a second key.
func TestLateCertificate(t *testing.T) {
	w := byzantineNetwork(t, 4, 74, nil)
	c := testCeremony("main", 3)
	id := w.sessionID(c)
	var held []byte
	w.tamper = func(from int, topic string, payload []byte) []byte {
		if from == 3 && topic == Topic(id, PartSignature) {
			held = payload
			return nil
		}
		return payload
	}
	w.finish(c, 0, 1, 2)
	second := w.key(0, c)
	if second.Attempt != 1 || held == nil {
		t.Fatalf("%+v", second)
	}
	w.broadcast(3, Topic(id, PartSignature), held)
	w.Run(30 * minute)
	w.requireNoFaults()
	if got := w.nodes[0].keys(); len(got) == 0 || len(got) != 2 || got[1].id != second.SessionID {
		t.Fatalf("%+v", got)
	}
	w.requireKeyOf(c, []int{0, 1, 2})
}

// The excluded member's signature turns up late, and is wrong. While a member checks it, the first attempt looks complete.
// It must still say what became due in the second one meanwhile: else the others would miss it, and blame it.
func TestLateWrongSignature(t *testing.T) {
	for _, part := range []string{PartM1, PartSignature} {
		w := byzantineNetwork(t, 4, 74, nil)
		c := testCeremony("main", 3)
		first := w.sessionID(c)
		w.tamper = func(from int, topic string, payload []byte) []byte {
			if from == 3 && topic == Topic(first, PartSignature) {
				return nil
			}
			return payload
		}
		late := true
		w.Alter = func(i int, e *effects) {
			m := w.nodes[0].M
			if i != 0 || !late || len(e.Work) == 0 || len(m.runs[c.ID].sessions) < 2 || m.runs[c.ID].current().dealt != (part == PartSignature) {
				return
			}
			late = false // it has begun to compute that part
			w.delivered(0, 3, Topic(first, PartSignature), make([]byte, sigSize))
			job := e.Work[0]
			e.Work = nil
			e.Append(m.Done(w.Now, job.ID, job.Run()))
		}
		w.start(c)
		w.Run(30 * minute)
		if late || len(w.nodes[1].keys()) != 1 {
			t.Errorf("%s: the signature came: %v; %+v", part, !late, w.nodes[1].sessions())
		}
	}
}

// A complaint about a session that completed convicts its author, who has signed.
func TestComplaintAfterSigning(t *testing.T) {
	w := byzantineNetwork(t, 4, 75, nil)
	c := testCeremony("main", 3)
	w.generate(c)
	id := w.sessionID(c)
	w.broadcast(2, Topic(id, PartComplaint), forge(w, w.nodes[0].M.sessions[id], 2, 0))
	w.settle()
	for _, i := range []int{0, 1, 3} {
		f := w.nodes[i].faults
		if len(f) != 1 || f[0].Kind != FaultSigned || f[0].Culprit != nodeID(2) || f[0].Proof == nil {
			t.Fatalf("%+v", f)
		}
	}
	w.requireKey(c)
}
