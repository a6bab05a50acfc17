package sim

import (
	"cmp"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// An adviceCase is a failure scenario, along with the advice that the operators should get.
type adviceCase struct {
	cfg       Config   // 4 founders by default
	wantSteps []string // expected adviceFollowers.steps; empty if the federation recovers on its own
	cause     func(*adviceFollowers)
}

// loseDatabase restarts n with an empty disk, as a declared restore with an invitation from issuer.
func loseDatabase(n, issuer *Node) {
	n.Restore(drivetest.Disk{}, Declared)
	n.invitation = issuer.invite()
	n.Start()
}

// admitLate admits a node whose operator starts it later.
func admitLate(a *adviceFollowers) *Node {
	n := a.Join(nil)
	n.Stop()
	a.Run(2 * decisionTime)
	return n
}

// convictDealer has the first member deal a bad share while the operators replace an absent member. Of four members,
// that leaves only two that can deal (spec keys-4).
func convictDealer(a *adviceFollowers, absent *Node) {
	cheat := a.Nodes[0]
	a.Corrupt(cheat, CheatInResharing)
	a.ledger.hasCause[absent] = true // so that another member proposes
	a.Join(absent)
	a.Run(2 * decisionTime)
	a.addFaultyVotes(a.proposals...)
	a.Until("the conviction", Minute, func() bool { return a.ledger.hasCause[cheat] })
}

// loseAfterDealing starts a dealer, and switches it off once its dealing has replaced a convicted member's.
func loseAfterDealing(a *adviceFollowers, dealer *Node) {
	dealer.Start()
	a.Until("the last dealing", Minute, func() bool {
		missing := a.Nodes[1].Core.Keys.MissingDealings(a.Committee())
		return a.Nodes[1].isCaughtUp() && len(a.ledger.barredDealers) > 0 && missing.Count == 0
	})
	dealer.SwitchOff()
}

var adviceCases = map[string]adviceCase{
	"two members are off": {
		wantSteps: []string{"quorum"},
		cause: func(a *adviceFollowers) {
			a.Nodes[0].Crash()
			a.Nodes[1].Crash()
		},
	},
	"two members are lost": {
		wantSteps: []string{"rescue", "quorum"},
		cause: func(a *adviceFollowers) {
			a.Nodes[0].SwitchOff()
			a.Nodes[1].SwitchOff()
		},
	},
	"all databases are lost": {
		wantSteps: []string{"rescue", "issuer"},
		cause: func(a *adviceFollowers) {
			for _, n := range a.Nodes {
				loseDatabase(n, n.nextIssuer())
			}
		},
	},
	"two restores during an admission": {
		wantSteps: []string{"deadlock", "echoes"},
		cause: func(a *adviceFollowers) {
			joiner := admitLate(a)
			loseDatabase(a.Nodes[0], a.Nodes[2])
			loseDatabase(a.Nodes[1], a.Nodes[2])
			joiner.Start()
		},
	},
	"three restores before a committee's first entry": {
		wantSteps: []string{"deadlock", "deadlock"}, // With the issuer, two forced members make a quorum.
		cause: func(a *adviceFollowers) {
			issuer := a.Nodes[3]
			number := a.Committee().Number
			a.Rotate()
			a.Until("the handover", Minute, func() bool { return issuer.Core.Replica.Committee().Number > number })
			for _, n := range a.Nodes[:3] {
				loseDatabase(n, issuer)
			}
		},
	},
	"two restores in turn during an admission": {
		wantSteps: []string{"pending_member_away", "echoes"},
		cause: func(a *adviceFollowers) {
			admitLate(a)
			for _, n := range a.Nodes[:2] {
				loseDatabase(n, a.Nodes[2])
				a.Until("the restore ends", Minute, func() bool { return !n.Core.Replica.IsRestored() })
			}
		},
	},
	"a restore while one of three is replaced": {
		cfg:       Config{Founders: 3},
		wantSteps: []string{"deadlock", "echoes"},
		cause: func(a *adviceFollowers) {
			lost := a.Nodes[1]
			a.ledger.hasCause[lost] = true // so that another member proposes
			lost.SwitchOff()
			joiner := a.Join(lost)
			joiner.Stop()
			a.Run(2 * decisionTime)
			loseDatabase(a.Nodes[0], a.Nodes[2])
			joiner.Start()
		},
	},
	"a restore while echoes are withheld": {
		wantSteps: []string{"member_away", "echoes"},
		cause: func(a *adviceFollowers) {
			a.Corrupt(a.Nodes[3], WithholdEchoes)
			a.Nodes[0].Restore(drivetest.Disk{}, Declared)
			order := a.Rotate() // An application key would restart on its own (spec keys-12).
			a.Run(2 * decisionTime)
			a.addFaultyVotes(order)
		},
	},
	"a dealer cheats while a lost member is replaced": {
		wantSteps: []string{"rescue", "dealings"},
		cause: func(a *adviceFollowers) {
			a.Nodes[3].SwitchOff()
			convictDealer(a, a.Nodes[3])
		},
	},
	"a dealer cheats before a replaced member is restored": {
		wantSteps: []string{"too_few_members", "too_few_members"}, // start that member, then replace the cheat
		cause: func(a *adviceFollowers) {
			a.Nodes[3].Restore(drivetest.Disk{}, Declared)
			convictDealer(a, a.Nodes[3])
		},
	},
	"a dealer cheats, and a replaced member is lost after dealing": {
		wantSteps: []string{"pending_member_away", "too_few_members"},
		cause: func(a *adviceFollowers) {
			a.removes = true // Canceling the admission would discard the lost member's dealing.
			a.Nodes[3].Stop()
			convictDealer(a, a.Nodes[3])
			a.Nodes[4].Stop()
			loseAfterDealing(a, a.Nodes[3])
		},
	},
	"a dealer cheats, and a participant is lost after dealing": {
		cfg:       Config{Tuning: shortTimeouts},
		wantSteps: []string{"rescue", "member_overdue"},
		cause: func(a *adviceFollowers) {
			a.Corrupt(a.Nodes[0], CheatInResharing)
			a.Nodes[3].Stop()
			order := a.Rotate()
			a.Run(2 * decisionTime)
			a.addFaultyVotes(order)
			a.Run(decisionTime)
			loseAfterDealing(a, a.Nodes[3])
		},
	},
	"a forged entry": {
		cfg:       Config{Founders: 3, Tuning: eagerPruning},
		wantSteps: []string{"deadlock"},
		cause: func(a *adviceFollowers) {
			a.Join(a.Nodes[1])
			issuer := a.Join(nil)
			a.Settle()
			a.Corrupt(a.Nodes[0], sendFalseFirstEntry(a.World))
			loseDatabase(a.Nodes[2], issuer)
		},
	},
	"the issuer withholds the log": {
		wantSteps: []string{"issuer"},
		cause: func(a *adviceFollowers) {
			a.Corrupt(a.Nodes[0], Tactic{Name: "withhold entries", send: func(_ *agent, m *message) {
				if _, ok := parseLog(m.protocol, m.body, logEntries); ok {
					m.body = nil
				}
			}})
			loseDatabase(a.Nodes[3], a.Nodes[0])
		},
	},
	"the issuer stops at the closing entry": {
		cause: func(a *adviceFollowers) {
			a.Corrupt(a.Nodes[0], Tactic{Name: "withhold the recent entries", send: func(_ *agent, m *message) {
				if l, ok := parseLog(m.protocol, m.body, logEntries); ok && l.number > a.ledger.handoverSlot {
					m.body = nil
				}
			}})
			loseDatabase(a.Nodes[3], a.Nodes[0])
		},
	},
	"a joining node's issuer is lost": {
		cause: func(a *adviceFollowers) {
			issuer := a.Nodes[0]
			a.ledger.hasCause[issuer] = true // so that another member proposes
			a.Join(issuer)
			issuer.SwitchOff()
		},
	},
	"a restored member was replaced": {
		cfg: Config{Tuning: eagerPruning},
		cause: func(a *adviceFollowers) {
			n := a.Nodes[3]
			n.Sleep(Minute)
			n.Restore(drivetest.Disk{}, Declared)
			a.Join(n)
			for range 6 {
				a.Run(decisionTime)
				a.Post(a.Nodes[0], 10)
			}
			a.Until("its release", logLimit, n.IsGone)
		},
	},
	"two members must be removed": {
		cfg:       Config{Founders: 6, Tuning: shortTimeouts},
		wantSteps: []string{"member_overdue", "member_overdue"},
		cause: func(a *adviceFollowers) {
			a.removes = true
			a.Nodes[4].SwitchOff()
			a.Nodes[5].SwitchOff()
		},
	},
}

// TestFollowingTheAdviceEndsTheWait checks rule replica-10: the status explains every delay and says who needs to do
// what. Operators who do only that must get their federation back, or be directed to the rescue procedure if it's lost.
// Recommended votes must succeed, and a running honest node must not be blamed for a stuck ceremony once it has the
// log.
func TestFollowingTheAdviceEndsTheWait(t *testing.T) {
	needMockCrypto(t)
	for name, m := range adviceCases {
		t.Run(name, func(t *testing.T) {
			m.cfg.Founders = cmp.Or(m.cfg.Founders, 4)
			m.cfg.IgnoreAlerts = true
			a := advise(createFederation(t, m.cfg))
			a.checkOnlySafety()

			m.cause(a)
			a.Run(decisionTime)
			if a.recoverFederation() {
				wantSignature(t, a.Members()[len(a.Members())-1], "k")
			}

			if !slices.Equal(a.steps, m.wantSteps) {
				t.Errorf("the operators followed %q, want %q", a.steps, m.wantSteps)
			}
			for _, r := range a.proposals {
				if r.Outcome != replica.Approved || r.Err != nil {
					t.Errorf("proposal %s is %q (%v), want it approved", r.key, r.Outcome, r.Err)
				}
			}
			if len(a.wronglyBlamed) > 0 {
				t.Errorf("a status blamed %v for a stuck ceremony", a.wronglyBlamed)
			}
		})
	}

	t.Run("a founder has another charter", func(t *testing.T) {
		t.Parallel()
		a := advise(New(t, Config{Founders: 4, IgnoreAlerts: true, Trace: *trace}))
		a.checkOnlySafety()
		n := a.Nodes[3]
		c := a.Charter
		n.Restore(drivetest.Disk{}, Undeclared)
		n.charter = must.Get(membership.NewCharter("another", c.Network, c.Founders, c.Modules))
		n.Start()

		a.look()
		if !a.screens[n].shows("charter") {
			t.Errorf("the founder sees %v, want a charter diagnosis", a.screens[n].diagnoses)
		}
		if hasRecovered := a.recoverFederation(); !hasRecovered {
			t.Error("the status recommended a rescue, want the federation to recover")
		}
		if !slices.Equal(a.steps, []string{"charter"}) {
			t.Errorf("the operators followed %q, want the advice about the charter", a.steps)
		}
	})
}

// TestAdviceIsSafeIfTheDelayEndsAnyway checks rule replica-10 for operators who vote as soon as the status says so,
// just as the missing node comes back.
func TestAdviceIsSafeIfTheDelayEndsAnyway(t *testing.T) {
	needMockCrypto(t)
	stopMember := func(a *adviceFollowers) *Node {
		a.Nodes[3].Stop()
		return a.Nodes[3]
	}
	replace := func(a *adviceFollowers, n *Node) { a.Join(n) }
	remove := func(a *adviceFollowers, n *Node) { a.Remove(n) }

	cases := map[string]struct {
		cause  func(*adviceFollowers) *Node
		kind   string
		follow func(*adviceFollowers, *Node)
	}{
		"replace an overdue member": {cause: stopMember, kind: membership.WaitOverdue, follow: replace},
		"remove an overdue member":  {cause: stopMember, kind: membership.WaitOverdue, follow: remove},
		"cancel an admission":       {cause: admitLate, kind: "pending_member_away", follow: remove},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			a := advise(createFederation(t, Config{Founders: 4, Tuning: shortTimeouts, IgnoreAlerts: true}))
			a.checkOnlySafety()
			late := c.cause(a)
			a.ledger.hasCause[late] = true // so that another member proposes
			a.awaitDiagnosis(c.kind)

			c.follow(a, late)
			late.Start()
			a.Run(2 * decisionTime)

			if hasRecovered := a.recoverFederation(); !hasRecovered || len(a.steps) > 0 {
				t.Fatalf("recovered: %t, after the steps %q; want no further steps", hasRecovered, a.steps)
			}
			wantSignature(t, a.Nodes[0], "k")
		})
	}
}

// TestFormerColluderMustRecover checks that the operators don't consider a federation recovered while a member that has
// stopped attacking can't take part, even though the others can do without its vote.
func TestFormerColluderMustRecover(t *testing.T) {
	needMockCrypto(t)
	a := advise(createFederation(t, Config{Founders: 4, IgnoreAlerts: true}))
	a.checkOnlySafety()
	colluder := a.Nodes[3]
	a.Corrupt(colluder, Censor)
	a.Partition([]*Node{colluder}, 10*Minute)
	a.Run(Minute)

	if !a.followAdvice(2) {
		t.Error("the federation hasn't recovered, want an active colluder to be ignored")
	}
	a.Corrupt(colluder)
	if a.followAdvice(2) {
		t.Error("the federation has recovered, but the former colluder is cut off")
	}
	if !a.recoverFederation() {
		t.Error("the status recommended a rescue, want the federation to recover")
	}
}

// TestAdmittingAMemberAddsTolerance checks rule replica-10 for a federation that can't afford a failure.
func TestAdmittingAMemberAddsTolerance(t *testing.T) {
	needMockCrypto(t)
	a := advise(createFederation(t, Config{Founders: 2, IgnoreAlerts: true}))
	a.awaitDiagnosis("no_tolerance")

	a.Join(nil)
	a.Settle()

	a.look()
	if got := a.screens[a.Nodes[0]].diagnoses[0]; got.Kind != "healthy" {
		t.Errorf("the first diagnosis is %+v, want a healthy federation", got)
	}
}

// awaitDiagnosis checks the first node's status until it warns about kind.
func (a *adviceFollowers) awaitDiagnosis(kind string) {
	for range maxLooks {
		a.look()
		if a.screens[a.Nodes[0]].shows(kind) {
			return
		}
		a.Run(lookEvery)
	}
	a.failf("the status shows %v, want %s", a.screens[a.Nodes[0]].diagnoses, kind)
}

// sendFalseFirstEntry answers a node's log extent with an entry for slot 0 that the first two of three founders
// have certified. The faulty member doesn't vote in consensus.
func sendFalseFirstEntry(w *World) Tactic {
	forged := entry{prevState: module.Hash{1}}.encode()
	proof := certificateHeader(0, 1)
	v := vote{kind: precommit}.proposing(forged)
	for _, n := range w.Nodes[:2] {
		signature := (&agent{node: n}).sign(v.preimage(w.Charter.Committee().ID, n.ID))
		proof = append(proof, signature[:]...)
	}
	proof = append(proof, forged...)
	body := codec.Write(func(c *codec.Codec) {
		codec.Int(c, 2, new(1)) // the number of entries
		codec.Bytes(c, 3, &proof)
	})

	return Tactic{
		Name: "send a false first entry",
		receive: func(a *agent, m channels.Received) {
			if _, ok := parseLog(m.Protocol, m.Body, logExtent); ok {
				entries := logMessage{kind: logEntries, body: body}
				a.transmit(message{to: w.byID[m.From], protocol: protocols.Log, body: entries.encode()})
			}
		},
		send: func(_ *agent, m *message) {
			if _, ok := parseLog(m.protocol, m.body, logConsensus); ok {
				m.body = nil
			}
		},
	}
}
