package agree

import (
	"errors"
	"math"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// Members decide what is proposed, and are silent when there is nothing left.
func TestDecide(t *testing.T) {
	for n := 1; n <= 8; n++ {
		w := newWorld(t, 1, n).start()
		w.Run(1000)
		for range 10 {
			w.command()
			w.Run(1000)
		}
		w.wantAll()
		frames := w.frames
		w.Run(1_000_000)
		if w.frames != frames {
			t.Errorf("n=%d: %d messages about nothing", n, w.frames-frames)
		}
		for _, x := range w.nodes {
			if x.M.Deadline() != protocols.Never {
				t.Errorf("n=%d: %s waits for %d", n, name(x.i), x.M.Deadline())
			}
		}
	}
}

// With f members silent one of f+1 leaders in a row is honest.
func TestSilent(t *testing.T) {
	for n := 4; n <= 10; n++ {
		f := protocols.MaxFaulty(n)
		w := newWorld(t, 1, n)
		for _, x := range w.nodes[f:] {
			x.start(false)
		}
		w.Run(100)
		for range n {
			w.command()
			w.Run(10_000)
		}
		w.wantAll()
		for slot, x := range w.nodes[f].M.kept {
			if x.round > uint32(f) {
				t.Errorf("n=%d: slot %d took %d rounds", n, slot, x.round+1)
			}
		}
	}
}

// alone is member 1 of 4, greeted by the others, in slot 0. Member 0 leads.
func alone(t *testing.T) *node {
	w := newWorld(t, 1, 4)
	n := w.nodes[1]
	n.start(false)
	for _, i := range []int{0, 2, 3} {
		n.M.PeerUp(0, name(i))
		n.M.Step(0, name(i), (&message{vote: vote{kind: kindGreeting}}).encode())
	}
	n.known = []uint32{1}
	return n
}

// Each lie is a fault of the member that told it, and the second time it costs no signature
// check.
func TestFaults(t *testing.T) {
	good, other := newEntry((&state{}).entry([]uint32{1}, 0)), newEntry((&state{}).entry([]uint32{1}, 7))
	invalid := newEntry([]byte("invalid"))
	forged := *good
	for i := range 3 {
		forged.members.Add(i)
		forged.sigs = append(forged.sigs, make([]byte, SignatureSize)...)
	}
	offer := func(i int, round uint32, x *entry) *message {
		return &message{vote: signed(i, kindPrevote, 0, round, x.hash), entry: x}
	}
	unsigned := &message{vote: vote{kind: kindPrevote, hash: other.hash}}
	for _, test := range []struct {
		name, kind string
		by         int
		says       []*message
	}{
		{"two votes", FaultTwoVotes, 2, []*message{{vote: signed(2, kindPrevote, 0, 0, good.hash)}, {vote: signed(2, kindPrevote, 0, 0, other.hash)}}},
		{"second vote not signed", FaultBadSignature, 2, []*message{{vote: signed(2, kindPrevote, 0, 0, good.hash)}, unsigned}},
		{"first vote not signed", FaultBadSignature, 2, []*message{unsigned, {vote: signed(2, kindPrevote, 0, 0, good.hash)}}},
		{"two offers", FaultTwoVotes, 0, []*message{offer(0, 0, good), offer(0, 0, other)}},
		{"offer out of turn", FaultNotLeader, 2, []*message{offer(2, 0, good)}},
		{"invalid offer", FaultInvalidEntry, 0, []*message{offer(0, 0, invalid)}},
		{"offer with a later certificate", FaultMalformed, 0, []*message{offer(0, 0, &forged)}},
		{"forged decision", FaultBadCertificate, 3, []*message{{vote: vote{kind: kindDecision}, entry: &forged}}},
		{"forged certificate in a wish", FaultBadCertificate, 3, []*message{{vote: vote{kind: kindWish, round: 1}, entry: &forged}}},
		{"certificate for another leader", FaultMalformed, 3, []*message{{vote: vote{kind: kindWish, round: 2}, entry: &forged}}},
		{"forged vote in a greeting", FaultBadSignature, 3, []*message{{vote: vote{kind: kindGreeting}, newest: vote{kind: kindPrevote}}}},
		{"nonsense", FaultMalformed, 3, []*message{{vote: vote{kind: 9}}}},
	} {
		t.Run(test.name, func(t *testing.T) {
			n := alone(t)
			var faults []protocols.Fault
			for _, msg := range test.says {
				faults = append(faults, n.M.Step(0, name(test.by), msg.encode()).Faults...)
				faults = append(faults, n.M.Tick(0).Faults...)
			}
			if len(faults) != 1 || faults[0].Kind != test.kind || faults[0].Culprit != name(test.by) {
				t.Fatalf("%+v", faults)
			}
		})
	}
	if f := alone(t).M.Step(0, "mallory", nil).Faults; len(f) != 1 || f[0].Kind != FaultNotMember {
		t.Errorf("%+v", f)
	}
}

// A liar that votes for one entry here and for another one there is found when the
// certificate of the other one arrives.
func TestTwoFaces(t *testing.T) {
	n := alone(t)
	x := newEntry((&state{}).entry([]uint32{1}, 7))
	n.M.Step(0, name(3), (&message{vote: signed(3, kindPrecommit, 0, 0, hash{1})}).encode())
	for _, i := range []int{0, 2, 3} {
		v := signed(i, kindPrecommit, 0, 0, x.hash)
		x.members.Add(i)
		x.sigs = append(x.sigs, v.sig[:]...)
	}
	e := n.M.Step(0, name(2), (&message{vote: vote{kind: kindDecision}, entry: x}).encode())
	if len(e.Out) != 1 || len(e.Faults) != 1 || e.Faults[0].Culprit != name(3) || e.Faults[0].Kind != FaultTwoVotes {
		t.Fatalf("%+v", e)
	}
}

// A CONFIRM is the precommit of the entry that its sender has prevoted. After a prevote for another entry, or none, it
// counts for nothing. That is no fault: a second process of the sender may have cast that prevote.
func TestConfirm(t *testing.T) {
	x, other := newEntry((&state{}).entry([]uint32{1}, 0)), newEntry((&state{}).entry([]uint32{1}, 7))
	for _, slot := range []uint64{0, 9} { // of slot 9 only the newest vote is kept
		want := signed(2, kindPrecommit, slot, 0, x.hash)
		confirm := want
		confirm.kind = kindConfirm
		for prevoted, counts := range map[*entry]bool{x: true, other: false, nil: false} {
			n := alone(t)
			var faults []protocols.Fault
			if prevoted != nil {
				faults = n.M.Step(0, name(2), (&message{vote: signed(2, kindPrevote, slot, 0, prevoted.hash)}).encode()).Faults
			}
			faults = append(faults, n.M.Step(0, name(2), (&message{vote: confirm}).encode()).Faults...)
			if got := n.M.peers[2].newest; (got == want) != counts || len(faults) > 0 {
				t.Errorf("slot %d: the newest vote is %+v, should be the precommit: %v; faults %v", slot, got, counts, faults)
			}
			if s := n.M.seat(2, slot); s != nil && s.voted(kindPrecommit, 0) != counts {
				t.Errorf("the precommit counts: %v, want %v", !counts, counts)
			}
		}
	}
}

func TestConfig(t *testing.T) {
	for what, bend := range map[string]func(*Config){
		"no members":   func(c *Config) { c.Members = nil },
		"too many":     func(c *Config) { c.Members = make([]protocols.NodeID, protocols.MaxMembers+1) },
		"one twice":    func(c *Config) { c.Members[0] = c.Members[2] },
		"a stranger":   func(c *Config) { c.Self = "mallory" },
		"no signature": func(c *Config) { c.Sign = nil },
		"no host":      func(c *Config) { c.Host = nil },
	} {
		cfg := newWorld(t, 1, 4).nodes[1].config()
		bend(&cfg)
		if _, err := New(cfg); !errors.Is(err, ErrConfig) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// A member that cannot sign says so, and votes when it can again.
func TestSignFails(t *testing.T) {
	n := alone(t)
	broken := errors.New("no key")
	sign := n.M.cfg.Sign
	n.M.cfg.Sign = func([]byte) (sig [64]byte, err error) { return sig, broken }
	x := newEntry(n.state.entry(n.known, 0))
	n.M.Step(0, name(0), (&message{vote: signed(0, kindPrevote, 0, 0, x.hash), entry: x}).encode())
	if e := n.M.Tick(0); len(e.Send) > 0 || n.M.View().Abstains != broken {
		t.Fatalf("%+v, %+v", e, n.M.View())
	}
	n.M.cfg.Sign = sign
	if e := n.M.Tick(0); len(e.Send) != 3 || n.M.View().Abstains != nil {
		t.Fatalf("%+v, %+v", e, n.M.View())
	}
}

func TestView(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	w.Run(100)
	w.nodes[3].stop()
	for range 5 {
		w.command()
		w.Run(5000)
	}
	v := w.nodes[0].M.View()
	if w.nodes[0].M.slot != 5 || v.Round != 0 || v.Leader != name(1) || v.Abstains != nil {
		t.Errorf("%+v", v)
	}
}

// Among three members one liar can make the others enter the last round. The log stops then, but no process does.
func TestLastRound(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.start()
	m := w.nodes[1].M
	m.Step(1, name(0), wishFor(0, math.MaxUint32).encode())
	m.Step(1, name(0), (&message{vote: signed(0, kindPrecommit, 0, 0, hash{1})}).encode())
	m.Tick(2)
	if m.round != math.MaxUint32 {
		t.Fatalf("round %d", m.round)
	}
	m.now = 60_000
	for turns := 0; m.act(new(Effects)); turns++ { // as Tick does
		if turns == 100 {
			t.Fatal("Tick does not end")
		}
	}
}
