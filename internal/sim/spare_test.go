package sim

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// The scenarios in this file check rule membership-11. Their days are short, but all timeouts keep their default
// proportions.
const (
	shortHour = 15 * Second
	shortDay  = 24 * shortHour
)

// An unattended is a federation with spares, whose operators ignore all alerts.
type unattended struct {
	*World
	founders, spares []*Node
}

func newUnattended(t testing.TB, founders, spares int, funds *Funds) *unattended {
	level.Need(t, level.CI)
	cfg := Config{Seed: *start, Founders: founders, IgnoreAlerts: true, Funds: funds, Trace: *trace}
	cfg.Tuning.Heartbeat = 6 * shortHour
	cfg.Tuning.Timeouts = membership.Timeouts{
		Silence:              3 * shortDay,
		MemberSteps:          3 * shortDay,
		PendingMemberSteps:   6 * shortHour,
		PendingMemberDeposit: 5 * shortDay,
	}

	u := &unattended{World: New(t, cfg)}
	u.Settle()
	u.founders = u.Members()
	if funds != nil {
		u.Fund()
	}

	for range spares {
		u.spares = append(u.spares, u.Spare())
		u.Settle()
	}
	if funds != nil {
		u.Mine(chainstate.SafeDepth)
	}
	u.checkOnlySafety() // Each scenario sets its own goal.
	u.Run(6 * shortHour)
	return u
}

// wantReplaced checks that spares replace exactly these members within ten days.
func (u *unattended) wantReplaced(lost ...*Node) {
	u.t.Helper()
	u.Until(fmt.Sprint(lost, " are replaced"), 10*shortDay, func() bool {
		return !slices.ContainsFunc(lost, (*Node).IsMember)
	})

	gone := filter(u.founders, isOutsider)
	if !sameNodes(gone, lost) || len(u.Members()) != len(u.founders) {
		u.t.Errorf("the members were %v and are %v, want only %v replaced", u.founders, u.Members(), lost)
	}
}

// wantNoPromotion runs for d and checks that no spare was promoted.
func (u *unattended) wantNoPromotion(d Time) {
	u.t.Helper()
	u.Run(d)
	if promoted := filter(u.spares, func(n *Node) bool { return !n.isSpare }); len(promoted) > 0 {
		u.failf("%v were promoted, want no promotion", promoted)
	}
}

func (u *unattended) wantWait(n *Node, reason string) {
	u.t.Helper()
	if !n.waitsFor(reason) {
		u.t.Errorf("%v shows the waits %v, want %s", n, n.Core.Waits(n.Now()), reason)
	}
}

// wantPromotionHeld makes the members vote for a promotion as if the hold hadn't begun yet, and checks that the log
// refuses their decision (spec membership-10).
func (u *unattended) wantPromotionHeld() {
	u.t.Helper()
	isRefused := false
	u.OnEvent = func(_ *Node, event module.Event) {
		if observed, ok := event.(replica.Observed); ok && errors.Is(observed.Err, membership.ErrHeld) {
			isRefused = true
		}
	}

	for _, n := range filter(u.Members(), func(n *Node) bool { return n.Core != nil }) {
		c := n.Core
		c.Membership.SetHold(func() error {
			if isApplying := int(c.Replica.Slot()) < len(u.ledger.entries); isApplying || isRefused {
				return wiring.Of(c).Treasury.CheckSweeps()
			}
			return nil
		})
	}
	u.Until("the log refuses a promotion", shortDay, func() bool { return isRefused })
	u.wantNoPromotion(shortHour)
}

func (u *unattended) restart(n *Node) {
	n.Stop()
	n.Start()
	u.Run(shortHour)
}

// upgradeWithout upgrades all nodes but one, which keeps running its old release, and therefore halts.
func (u *unattended) upgradeWithout(old *Node) {
	for _, n := range slices.Backward(u.Nodes) {
		n.release = 2 // installed, but not started yet
		if n != old {
			u.restart(n)
		}
	}
	if old.IsMember() { // It doesn't announce the new version, so the operators must decide (upgrades-2).
		u.Propose(u.Author(), replica.Name, replica.UpgradeProposal(replica.ModuleVersion{Name: boardName, Version: 2}))
	}
	u.Until("the upgrade is in force", 2*shortDay, func() bool { return u.ledger.versions[boardName] == 2 })
}

// ignore is the tactic of sending nothing to one node, by any route.
func ignore(victim *Node) Tactic {
	return Tactic{Name: "ignore one node", frame: func(_ *agent, f *protocols.Envelope) {
		isForwarded := f.Protocol == protocols.Overlay && !isLinkState(f.Body)
		if f.To == victim.ID || isForwarded {
			f.Body = nil
		}
	}}
}

func TestSparesReplaceLostMembers(t *testing.T) {
	// In each scenario the first founders are lost.
	stories := map[string]struct {
		founders, lost int
		lose           func(u *unattended, alice, bob *Node)
	}{
		"a leave among two":   {2, 1, func(u *unattended, alice, _ *Node) { u.Leave(alice) }},
		"a death among three": {3, 1, func(_ *unattended, alice, _ *Node) { alice.SwitchOff() }},
		"a death among five":  {5, 1, func(_ *unattended, alice, _ *Node) { alice.SwitchOff() }},
		"two deaths among seven": {7, 2, func(u *unattended, alice, bob *Node) {
			alice.SwitchOff()
			u.Run(shortDay)
			bob.SwitchOff()
		}},
		"a death and a leave": {4, 2, func(u *unattended, alice, bob *Node) {
			alice.SwitchOff()
			u.Run(shortDay)
			u.Leave(bob)
		}},
		"two leaves": {4, 2, func(u *unattended, alice, bob *Node) {
			u.Leave(alice)
			u.Leave(bob)
		}},
		"a leave and a cheat": {4, 2, func(u *unattended, alice, bob *Node) {
			u.Corrupt(alice, CheatInKeyGeneration)
			u.Leave(bob)
		}},
		"a halted member that contacts a restarting one": {4, 1, func(u *unattended, alice, bob *Node) {
			u.upgradeWithout(alice)
			for day := range Time(10) {
				u.After(day*shortDay, func() {
					bob.Stop()
					bob.Start()
				})
			}
		}},
		"a leave while a member ignores another": {4, 1, func(u *unattended, alice, bob *Node) {
			u.Corrupt(bob, ignore(u.founders[2]))
			u.wantNoPromotion(4 * shortDay)
			u.Leave(alice)
		}},
		"a death while a spare ignores a member": {4, 1, func(u *unattended, alice, bob *Node) {
			u.Corrupt(u.spares[0], ignore(bob))
			alice.SwitchOff()
		}},
		"a death while a spare stalls": {4, 1, func(u *unattended, alice, _ *Node) {
			u.Corrupt(u.spares[0], NeverAcknowledge)
			alice.SwitchOff()
		}},
	}

	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			u := newUnattended(t, story.founders, 2, nil)
			story.lose(u, u.founders[0], u.founders[1])
			u.wantReplaced(u.founders[:story.lost]...)
		})
	}
}

func TestSparesTakeNoSeatWithoutALongSilence(t *testing.T) {
	stories := map[string]func(*unattended){
		"all are idle":       func(*unattended) {},
		"the log has halted": func(u *unattended) { u.Partition(u.founders[:2], 4*shortDay) },
		"all were off": func(u *unattended) {
			for _, n := range u.Nodes {
				n.Stop()
				u.Run(shortHour)
			}
			u.Run(10 * shortDay)
			for _, n := range slices.Backward(u.Nodes) {
				n.Start()
				u.Run(6 * shortHour)
			}
		},
		"two outages hold up new keys": func(u *unattended) {
			for i, outage := range []Time{60 * shortHour, 20 * shortHour} {
				u.founders[0].Sleep(outage)
				u.NewKey(fmt.Sprint("k", i), keys.Bitcoin, keys.Options{})
				u.Run(outage + shortDay)
			}
		},
	}

	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			u := newUnattended(t, 4, 1, nil)
			story(u)
			u.wantNoPromotion(6 * shortDay)
		})
	}
}

func TestUnreadySparesAreNotPromoted(t *testing.T) {
	const long = 30 * shortDay
	stories := map[string]struct {
		funds *Funds
		spoil func(u *unattended, spare *Node)
	}{
		"off":             {nil, func(_ *unattended, spare *Node) { spare.Stop() }},
		"an old release":  {nil, (*unattended).upgradeWithout},
		"paused":          {new(Funds), func(u *unattended, spare *Node) { u.Pause(spare, long) }},
		"no Bitcoin node": {new(Funds), func(u *unattended, spare *Node) { u.FailBitcoinNode(spare, long) }},
		"restored": {nil, func(u *unattended, spare *Node) {
			spare.Restore(spare.Backup(), Declared)
			spare.Start()
			u.Run(shortDay)
			u.restart(spare)
			u.wantWait(spare, membership.WaitSpareRestored)
		}},
	}

	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			u := newUnattended(t, 4, 2, story.funds)
			leaver, spoiled := u.founders[0], u.spares[0]
			story.spoil(u, spoiled)
			u.Run(6 * shortHour)

			u.Leave(leaver)
			u.wantReplaced(leaver)

			u.wantWait(u.founders[1], membership.WaitSpare)
			if !spoiled.isSpare || u.ledger.hasLeft(spoiled) {
				t.Errorf("%v was promoted or dropped, want it to stay a spare", spoiled)
			}
		})
	}
}

func TestSparesWithoutABondBlockNothing(t *testing.T) {
	u := newUnattended(t, 4, 1, &Funds{Bonds: true})
	leaver, late := u.founders[0], u.spares[0]
	miser := u.Spare()
	miser.neverPays = true
	u.spares = append(u.spares, miser)
	late.Stop()
	u.Run(6 * shortHour)

	u.Leave(leaver)
	u.wantNoPromotion(shortDay)
	u.wantWait(u.founders[1], membership.WaitGate)

	late.Start()
	u.wantReplaced(leaver)
}

func TestSparesPayOneEntryFeeAlthoughTheAbsenteeReturns(t *testing.T) {
	u := newUnattended(t, 4, 1, &Funds{Bonds: true})
	absentee, spare := u.founders[0], u.spares[0]
	escrow := u.economy.escrow
	deposit := escrow.deposits[spare]
	absentee.Stop()
	u.Until("the spare is promoted", 4*shortDay, func() bool { return !spare.isSpare })

	absentee.Start()
	for _, n := range u.founders[1:] {
		u.restart(n)
	}
	u.wantReplaced(absentee)

	u.Until("the absentee has its whole bond, less the fee of the return", 5*shortDay, func() bool {
		return u.economy.received(walletScript(absentee)) >= BTC*99/100
	})
	if got := escrow.deposits[spare]; got != deposit {
		t.Errorf("%v has the deposit %v, want its first one, %v", spare, got, deposit)
	}
	if !escrow.hasBond(spare) {
		t.Errorf("%v does not have the bond from its first deposit", spare)
	}
}

func TestSparesWaitAfterAnUnrecognizedSpendUnlessPromotedManually(t *testing.T) {
	u := newUnattended(t, 4, 1, new(Funds))
	leaver := u.founders[0]
	bait := u.Deposit(u.Address(), BTC)
	u.Mine(chainstate.SafeDepth)
	u.economy.outsiders.steal(0, bait)
	u.Until("the state has read the theft", shortDay, u.economy.audit.isAtTip)

	u.Leave(leaver)
	u.wantNoPromotion(shortDay)
	u.wantWait(u.founders[1], membership.WaitHeld)
	u.wantPromotionHeld()

	u.PromoteManually(u.spares[0], leaver)
	u.wantReplaced(leaver)
}

// Two members vote for the promotion, which isn't enough. Their standing votes mustn't make the log grow
// (spec replica-6).
func TestSparesWaitWhileTooManyMembersArePaused(t *testing.T) {
	u := newUnattended(t, 4, 1, new(Funds))
	leaver := u.founders[0]
	for _, n := range u.founders[2:] {
		u.Pause(n, shortDay)
	}
	u.Run(shortHour)

	u.Leave(leaver)
	u.wantNoPromotion(shortHour)
	u.wantWait(u.founders[1], membership.WaitPromotionVotes)

	// Each member still sends its heartbeat.
	before := u.Entries()
	u.wantNoPromotion(u.cfg.Tuning.Heartbeat)
	if added := u.Entries() - before; added > len(u.founders) {
		t.Errorf("the log grew by %d entries, want at most one for each member", added)
	}

	u.wantReplaced(leaver)
}

// The second member leaves right at the handover, before the new treasury key is usable (membership-10).
func TestSparesWaitForTheSweepAfterAHandover(t *testing.T) {
	u := newUnattended(t, 4, 2, new(Funds))
	alice, bob := u.founders[0], u.founders[1]
	u.economy.clients.areValidatorsSilent = true // No one approves the sweep.

	u.Leave(alice)
	u.wantReplaced(alice)
	u.Leave(bob)

	u.spares = filter(u.spares, func(n *Node) bool { return n.isSpare })
	u.wantNoPromotion(shortDay)
	u.wantWait(u.founders[2], membership.WaitHeld)
	u.wantPromotionHeld()
}

func TestSparesReplaceAStallerOnlyByAVote(t *testing.T) {
	for _, tactic := range []Tactic{NeverAcknowledge, BroadcastToFew} {
		t.Run(tactic.Name, func(t *testing.T) {
			u := newUnattended(t, 4, 1, nil)
			staller := u.founders[0]
			u.Corrupt(staller, tactic)
			u.Rotate()

			u.wantNoPromotion(4 * shortDay)
			u.wantWait(u.founders[1], membership.WaitOverdue)

			u.PromoteManually(u.spares[0], staller)
			u.wantReplaced(staller)
		})
	}
}

// Two attackers of seven withhold their echoes while an honest member is away, so all other members seem to owe steps.
// The attackers vote only once those members are overdue.
func TestSparesUnseatNoMemberThatOnlyLooksStalled(t *testing.T) {
	u := newUnattended(t, 7, 3, nil)
	absentee := u.founders[4]
	voteAt := u.Now() + 76*shortHour
	attack := Tactic{
		Name: "withhold echoes until the first promotion",
		send: func(a *agent, m *message) {
			if u.spares[0].isSpare {
				WithholdEchoes.send(a, m)
			}
		},
		withholdsObservation: func(*agent, module.Hash) bool { return u.Now() < voteAt },
	}
	u.Corrupt(u.founders[5], attack)
	u.Corrupt(u.founders[6], attack)

	before := u.ledger.ceremony.Number
	u.NewKey("k", keys.Bitcoin, keys.Options{})
	u.Until("the ceremony begins", shortDay, func() bool { return u.ledger.ceremony.Number != before })
	absentee.Sleep(4 * shortDay)

	u.wantReplaced(absentee)
}

// The only spare is promoted to replace a leaving member, but a dead member holds up the ceremony.
func TestSparesCanBeRedirectedToTheSeatThatBlocks(t *testing.T) {
	u := newUnattended(t, 4, 1, nil)
	dead, leaver, spare := u.founders[0], u.founders[1], u.spares[0]
	dead.SwitchOff()
	u.Leave(leaver)
	u.Run(4 * shortDay)
	u.wantWait(u.founders[2], membership.WaitOverdue)

	u.PromoteManually(spare, dead)
	u.wantReplaced(dead)
}

// stock returns the spares that have neither left nor been switched off for good.
func (w *World) stock() []*Node {
	return filter(w.Nodes, func(n *Node) bool { return n.isSpare && !n.isGone && !w.ledger.hasLeft(n) })
}
