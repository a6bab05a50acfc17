package consensus

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/protocols"
)

// Two valid entries for slot 0.
var entryA, entryB = new(state).entry(0, 1), new(state).entry(7, 1)

// alone returns member 1 of 4 in slot 0, which member 0 leads. Its peers have sent their status but have no machines.
func alone(t *testing.T) *node {
	n := newWorld(t, 1, 4).nodes[1]
	n.start()
	n.connectAlone()
	return n
}

// connectAlone connects member 1 to its three peers, delivers their status messages for slot 0, and gives it a command.
func (n *node) connectAlone() {
	for _, i := range []int{0, 2, 3} {
		n.M.PeerUp(0, name(i))
		n.receive(i, statusMessage(0, hash{}, vote{}))
	}
	n.known = []uint32{1}
}

// receive gives the machine a message and a Tick, and returns the effects without carrying them out.
func (n *node) receive(from int, msg *message) Effects {
	out := n.M.Step(n.w.Now, name(from), msg.encode())
	out.Append(n.M.Tick(n.w.Now))
	n.checkDurable(out)
	return out
}

// sentKinds returns the kind of each message in the effects.
func sentKinds(out Effects) []kind {
	return xslices.Map(out.Send, func(e protocols.Envelope) kind { return kind(e.Body[0]) })
}

// TestIdleCommitteeIsSilent checks rules consensus-1 and consensus-7: members decide what's proposed, and then stop
// sending and waiting.
func TestIdleCommitteeIsSilent(t *testing.T) {
	for n := 1; n <= 8; n++ {
		w := newWorld(t, 1, n).start()
		w.decide(10, 2000)
		w.wantAllApplied()

		before := w.messages
		w.Run(1_000_000)
		if w.messages != before || !w.Quiet() {
			t.Errorf("n=%d: %d messages while idle, quiet = %v; want none", n, w.messages-before, w.Quiet())
		}
	}
}

// TestOnlyValidProposalsArePrevoted checks rule consensus-2: a member prevotes only when its entry source returns yes.
func TestOnlyValidProposalsArePrevoted(t *testing.T) {
	n := alone(t)
	n.known = nil
	if out := n.receive(0, proposal(0, 0, 0, entryA)); len(out.Send) > 0 || len(out.Faults) > 0 {
		t.Errorf("while Valid returns NotYet: sent %v, faults %v; want neither", sentKinds(out), out.Faults)
	}

	n.known = []uint32{1}
	if out := n.M.Tick(0); len(out.Send) != 3 || !protocols.MustSync(out.Persist) {
		t.Errorf("once Valid returns Yes: sent %v, want three prevotes after a synchronous write", sentKinds(out))
	}

	if out := alone(t).receive(0, proposal(0, 0, 0, newEntry([]byte("invalid")))); len(out.Send) > 0 {
		t.Errorf("for an invalid entry: sent %v, want nothing", sentKinds(out))
	}
}

// A fixedSource always proposes the same entry and returns the same verdict.
type fixedSource struct {
	EntrySource
	entry    []byte
	validity Validity
}

func (s fixedSource) Propose(protocols.Time) []byte         { return s.entry }
func (s fixedSource) Valid(protocols.Time, []byte) Validity { return s.validity }

// TestLeaderValidatesItsOwnProposal checks rules consensus-2 and consensus-14. A proposal counts as the leader's
// prevote.
func TestLeaderValidatesItsOwnProposal(t *testing.T) {
	tests := map[string]struct {
		size     int
		validity Validity
		want     bool
	}{
		"largest entry": {MaxEntry, Yes, true},
		"too large":     {MaxEntry + 1, Yes, false},
		"empty":         {0, Yes, false},
		"invalid":       {16, Never, false},
		"not yet valid": {16, NotYet, false},
	}
	for title, test := range tests {
		n := alone(t)
		n.M.cfg.Entries = fixedSource{EntrySource: n, entry: make([]byte, test.size), validity: test.validity}
		n.learn(0) // Member 1 leads slot 1.

		if got := slices.Contains(sentKinds(n.M.Tick(0)), kindPrevote); got != test.want {
			t.Errorf("%s: proposed = %t, want %t", title, got, test.want)
		}
	}
}

// TestBadMessagesAreFaults checks rule consensus-14: each bad message is blamed on its sender and nobody else.
func TestBadMessagesAreFaults(t *testing.T) {
	prevoteA := voteMessage(2, kindPrevote, 0, 0, entryA)
	prevoteB := voteMessage(2, kindPrevote, 0, 0, entryB)
	precommit := voteMessage(2, kindPrecommit, 0, 0, entryA)
	unsigned := &message{vote: vote{kind: kindPrevote, hash: entryB.hash}}
	forgery := forged(entryA, 3)

	cases := []struct {
		name, want string
		from       int
		messages   []*message
	}{
		{"two votes", FaultDoubleVote, 2, []*message{prevoteA, prevoteB, prevoteB}},
		{"second vote unsigned", FaultBadSignature, 2, []*message{prevoteA, unsigned}},
		{"late second vote unsigned", FaultBadSignature, 2, []*message{prevoteA, precommit, unsigned}},
		{"late first vote unsigned", FaultBadSignature, 2, []*message{precommit, unsigned, prevoteA}},
		{"first vote unsigned", FaultBadSignature, 2, []*message{unsigned, prevoteA}},
		{"two proposals", FaultDoubleVote, 0, []*message{proposal(0, 0, 0, entryA), proposal(0, 0, 0, entryB)}},
		{"proposal out of turn", FaultNotLeader, 2, []*message{proposal(2, 0, 0, entryA)}},
		{"invalid proposal", FaultInvalidEntry, 0, []*message{proposal(0, 0, 0, newEntry([]byte("invalid")))}},
		{"proposal with a certificate of its round", FaultMalformed, 0, []*message{proposal(0, 0, 0, forgery)}},
		{"forged decision", FaultBadCertificate, 3, []*message{decision(0, forgery)}},
		{"forged certificate in a round change", FaultBadCertificate, 3, []*message{roundChange(0, 1, forgery)}},
		{"certificate for another leader", FaultMalformed, 3, []*message{roundChange(0, 2, forgery)}},
		{"forged vote in a status message", FaultBadSignature, 3, []*message{statusMessage(0, hash{}, unsigned.vote)}},
		{"unknown kind", FaultMalformed, 3, []*message{{vote: vote{kind: 9}}}},
	}
	for _, test := range cases {
		t.Run(test.name, func(t *testing.T) {
			n := alone(t)
			var faults []protocols.Fault
			for _, msg := range test.messages {
				faults = append(faults, n.receive(test.from, msg).Faults...)
			}
			if len(faults) != 1 || faults[0].Kind != test.want || faults[0].Culprit != name(test.from) {
				t.Errorf("faults = %+v, want one %s of %s", faults, test.want, name(test.from))
			}
		})
	}

	if faults := alone(t).M.Step(0, "mallory", nil).Faults; len(faults) != 1 || faults[0].Kind != FaultNotMember {
		t.Errorf("faults of a non-member = %+v, want one %s", faults, FaultNotMember)
	}
}

// TestVotesSurviveCrashes checks rule consensus-9: a stored vote counts, even if a crash kept it from being sent.
func TestVotesSurviveCrashes(t *testing.T) {
	for n := 1; n <= 4; n++ {
		w := newWorld(t, 1, n).start()
		w.maxDelay = 50
		for k := range 20 {
			for _, x := range w.nodes {
				x.crash = afterWrite + crashPoint(k%2)
			}
			// With two commands, a leader that restarts may want to propose something else.
			w.submit()
			w.submit()
			for range 300 {
				w.Run(1)
				for _, x := range w.nodes {
					if x.M == nil {
						x.start()
					}
				}
			}
			w.Run(300)
		}

		w.calmDown()
		w.Run(300_000)
		w.wantAllApplied()
	}
}

// TestVotesOfALaterSlotAreNotOverwritten checks rule consensus-9: a caller that lost its log can't start a machine that
// would vote in the earlier slots again.
func TestVotesOfALaterSlotAreNotOverwritten(t *testing.T) {
	w := newWorld(t, 1, 4).start()
	w.decide(3, 100)
	n := w.nodes[1]
	if _, _, err := New(n.config(), 1, n.log[0], machineRecords(n.Disk.Shuffled(w.Rand))); !errors.Is(err, ErrRecord) {
		t.Errorf("New in slot 1 with votes of slot 2: %v, want %v", err, ErrRecord)
	}
}

func TestNewRefusesBadConfig(t *testing.T) {
	spoilers := map[string]func(*Config){
		"no members":       func(c *Config) { c.Members = nil },
		"too many members": func(c *Config) { c.Members = make([]protocols.NodeID, protocols.MaxMembers+1) },
		"a member twice":   func(c *Config) { c.Members[0] = c.Members[2] },
		"a non-member":     func(c *Config) { c.Self = "mallory" },
		"no Sign":          func(c *Config) { c.Sign = nil },
		"no Verify":        func(c *Config) { c.Verify = nil },
		"no Entries":       func(c *Config) { c.Entries = nil },
	}
	for what, spoil := range spoilers {
		cfg := alone(t).config()
		spoil(&cfg)
		if _, _, err := New(cfg, 0, nil, nil); !errors.Is(err, ErrConfig) {
			t.Errorf("New with %s: %v, want %v", what, err, ErrConfig)
		}
	}
}

// TestNewRefusesADamagedDiskWithTheReason checks rule consensus-9. A leader that's missing its locked entry would
// propose a different one.
func TestNewRefusesADamagedDiskWithTheReason(t *testing.T) {
	n := alone(t)
	start := func(slot uint64, last []byte, records ...protocols.Record) error {
		return refusal.Of(New(n.config(), slot, last, records))
	}
	lock := func(round uint32) (ballot, prepared protocols.Record) {
		n.enter(round)
		n.receive(0, proposal(0, 0, round, entryA))
		records := n.receive(2, voteMessage(2, kindPrevote, 0, round, entryA)).Persist
		n.w.require(start(0, nil, records[:2]...) == nil, "a stored lock")
		return records[0], records[1]
	}

	_, olderPrepared := lock(0)
	ballot, _ := lock(4)
	proof := encodeProof(withCertificate(entryA, kindPrecommit, 0, 0, 0, 1, 2))

	refusal.Check(t, refusal.Table{
		{"a malformed proof", start(1, proof[:9]), "invalid proof for the slot before 1"},
		{"a proof before slot 0", start(0, proof), "invalid proof for the slot before 0"},
		{"a lock alone", start(0, nil, ballot), "without its certificate"},
		{"a lock with an older certificate", start(0, nil, ballot, olderPrepared), "without its certificate"},
	})
	if entry, ok := ProofEntry(proof[:9]); ok {
		t.Errorf("a malformed proof has the entry %x, want none", entry)
	}
}

func TestViewShowsThatSigningFails(t *testing.T) {
	n := alone(t)
	sign := n.M.cfg.Sign
	errNoKey := errors.New("no key")
	noKey := func([]byte) ([64]byte, error) { return [64]byte{}, errNoKey }

	n.M.cfg.Sign = noKey
	out := n.receive(0, proposal(0, 0, 0, entryA))
	if len(out.Send) > 0 {
		t.Errorf("without a key: sent %v, want nothing", sentKinds(out))
	}
	if got := n.M.View().Abstains; !errors.Is(got, errNoKey) {
		t.Errorf("without a key: reason to abstain = %v, want %v", got, errNoKey)
	}

	n.M.cfg.Sign = sign
	out = n.M.Tick(0)
	n.do(out)
	if len(out.Send) != 3 {
		t.Errorf("with the key: sent %v, want three prevotes", sentKinds(out))
	}
	if got, want := n.M.View(), (View{Leader: name(0)}); got != want {
		t.Errorf("with the key: view %+v, want %+v", got, want)
	}

	n.M.cfg.Sign = noKey
	out = n.receive(2, voteMessage(2, kindPrevote, 0, 0, entryA))
	if len(out.Persist) > 0 {
		t.Errorf("without a key for the precommit: stored %v, want nothing", out.Persist)
	}
}

// TestCostOfAnEntry checks the formulas in the package comment. With -v, it prints the cost of a 16-byte entry.
func TestCostOfAnEntry(t *testing.T) {
	t.Log("  n  messages      bytes  signature checks of each member")
	for _, n := range []int{4, 7, 16, 50} {
		w := newWorld(t, 1, n)
		w.maxDelay = 1
		w.start()

		w.messages, w.bytes = 0, 0
		w.decide(1, 5000)
		w.wantAllApplied()

		checks := 0
		for _, x := range w.nodes {
			checks = max(checks, x.checks)
		}
		t.Logf("%3d  %8d  %9d  %d", n, w.messages, w.bytes, checks)
		if want := 2 * n * (n - 1); w.messages != want {
			t.Errorf("n=%d: %d messages, want %d", n, w.messages, want)
		}
		if most := 2 * n; checks > most {
			t.Errorf("n=%d: %d signature checks, want at most %d", n, checks, most)
		}
	}
}
