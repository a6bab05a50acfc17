package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// askToLeave has members ask to leave, and waits until the log has their requests.
func askToLeave(w *World, leavers ...*Node) {
	w.t.Helper()
	for _, n := range leavers {
		w.Leave(n)
	}
	for _, n := range leavers {
		w.Until("the log has the request", logLimit, func() bool { return w.ledger.hasCause[n] })
	}
}

// stopAfterLeaving has a member ask to leave, and switches it off as soon as it may stop.
func stopAfterLeaving(w *World, n *Node) {
	w.t.Helper()
	w.Leave(n)
	w.Until("the leaver may stop", logLimit, n.mayStop)
	w.stopLeaver(n)
}

// awaitKey waits until a key is usable, and signs with it.
func awaitKey(t *testing.T, w *World, name string) {
	t.Helper()
	w.Until("the key is usable", Hour, func() bool { return slices.Contains(w.ledger.everUsable, name) })
	wantSignature(t, w.Author(), name)
}

// smallestTarget runs the world until done, and returns the size of the smallest committee that could get shares.
func smallestTarget(w *World, what string, done func() bool) int {
	w.t.Helper()
	smallest := len(w.Members())
	w.Until(what, Day, func() bool {
		if target := w.ledger.targetCommittee; target != nil {
			smallest = min(smallest, len(target))
		}
		return done()
	})
	return smallest
}

// recordOf returns the current committee's record of a key.
func recordOf(w *World, name string) keyRecord {
	n := w.Author()
	key := xslices.Find(n.Core.Keys.Keys(), func(key keys.Key) bool { return key.Name == name })
	return must.Get(decodeKeyRecord(n.Core.Replica.Local(n.Now(), keys.Name).Blob(key.Record)))
}

// TestLeavesGiveNoKeyToFewerThanTheThreshold checks rule membership-2: signing takes 3 of 4, 5 of 7 or 7 of 10 members,
// however many honest members ask to leave. The world checks that the faulty ones can't compute a key (S7).
func TestLeavesGiveNoKeyToFewerThanTheThreshold(t *testing.T) {
	needMockCrypto(t)
	tests := []struct{ members, faulty, leavers int }{
		{members: 4, faulty: 2, leavers: 1},
		{members: 7, faulty: 4, leavers: 1},
		{members: 10, faulty: 6, leavers: 3},
	}

	for _, test := range tests {
		t.Run(fmt.Sprint(test.members, " members"), func(t *testing.T) {
			w := createFederation(t, Config{Founders: test.members, IgnoreAlerts: true})
			for _, n := range w.Nodes[:test.faulty] {
				w.Corrupt(n)
			}
			w.Run(recoveryTime)

			askToLeave(w, w.Nodes[test.members-test.leavers:]...)
			w.Run(logLimit)

			if got, want := recordOf(w, "k").threshold(), test.faulty+1; got != want {
				t.Errorf("signing takes %d members, want %d", got, want)
			}
		})
	}
}

// TestLeaveDoesNotWeakenAKeyForGood checks rule membership-2. Application keys survive handovers, so a record with a
// lower threshold would let one faulty member and one stolen backup compute the key at any later time.
func TestLeaveDoesNotWeakenAKeyForGood(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
	lowest := recordOf(w, "k").threshold()

	askToLeave(w, w.Nodes[3])
	w.Run(logLimit)
	lowest = min(lowest, recordOf(w, "k").threshold())
	w.Until("the leaver has a successor", Hour, w.Join(nil).IsMember)
	w.Settle()
	lowest = min(lowest, recordOf(w, "k").threshold())

	if lowest != 3 {
		t.Errorf("the key's lowest threshold was %d, want 3", lowest)
	}
}

// TestLeaveWithAReadySpareKeepsTheThreshold checks rules membership-2 and membership-11.
func TestLeaveWithAReadySpareKeepsTheThreshold(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
	spare := w.Spare()
	w.Until("the spare is admitted", Minute, func() bool { return spare.isAdmitted })
	w.Run(Minute)

	stopAfterLeaving(w, w.Nodes[3])

	if got := smallestTarget(w, "the spare has the seat", spare.IsMember); got != 4 {
		t.Errorf("the smallest next committee had %d members, want 4", got)
	}
	wantSignature(t, spare, "k")
}

// TestLeaveWithAnAdmittedSuccessorKeepsTheThreshold checks rule membership-2 while the successor's bond is confirming.
// The world checks that the leaver is refunded.
func TestLeaveWithAnAdmittedSuccessorKeepsTheThreshold(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4, IgnoreAlerts: true}, Funds{Bonds: true})
	leaver := w.Nodes[3]
	successor := w.Join(leaver)
	w.Until("the successor is admitted", Hour, func() bool { return successor.isAdmitted })

	stopAfterLeaving(w, leaver)

	if got := smallestTarget(w, "the successor has the seat", successor.IsMember); got != 4 {
		t.Errorf("the smallest next committee had %d members, want 4", got)
	}
	wantRefund(t, w, leaver)
}

// TestLeaveWhileGrowingToFourKeepsTheTolerance checks rule membership-2. Three members admit a fourth, and one of them
// asks to leave during the ceremony. The fourth could fork a committee of three.
func TestLeaveWhileGrowingToFourKeepsTheTolerance(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 3, IgnoreAlerts: true})
	joiner := w.Join(nil)
	w.Until("the ceremony begins", Hour, func() bool { return len(w.ledger.targetCommittee) == 4 })

	askToLeave(w, w.Nodes[2])
	w.Until("the fourth member has a seat", Hour, joiner.IsMember)
	w.Settle()

	if got := w.Committee().MaxFaulty(); got != 1 {
		t.Errorf("%v tolerate %d faulty members, want 1", w.Members(), got)
	}
}

// TestLeaveAndOneFailureCanBeRepaired has another member fail after a leaver has stopped. That halts the federation
// until the leaver starts again from the disk that it has kept.
func TestLeaveAndOneFailureCanBeRepaired(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
	w.checkOnlySafety()
	failed, leaver := w.Nodes[2], w.Nodes[3]
	askToLeave(w, leaver)
	w.Until("the leaver may stop", logLimit, leaver.mayStop)
	leaver.Stop()
	wantSignature(t, w.Author(), "k")

	failed.SwitchOff()
	successor := w.Join(failed)
	w.Run(logLimit)
	if successor.isAdmitted {
		t.Fatal("two of four members admitted a node")
	}

	leaver.Start()
	w.Until("the failed member is replaced", Hour, successor.IsMember)
}

// votesForASeat are the ways in which operators can end a wait for a leaver.
var votesForASeat = map[string]func(w *World, leaver *Node){
	"replace": func(w *World, leaver *Node) { w.Join(leaver) },
	"admit":   func(w *World, _ *Node) { w.Join(nil) },
	"remove":  func(w *World, leaver *Node) { w.Remove(leaver) },
}

// TestStoppedLeaverHoldsUpARotation shows what does wait for a stopped leaver, and that one vote ends the wait.
func TestStoppedLeaverHoldsUpARotation(t *testing.T) {
	needMockCrypto(t)
	for name, vote := range votesForASeat {
		t.Run(name, func(t *testing.T) {
			w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
			w.checkOnlySafety()
			leaver := w.Nodes[3]
			stopAfterLeaving(w, leaver)

			w.Until("the rotation begins", Minute, w.Rotate().IsDone)
			w.NewKey("new", keys.Bitcoin, keys.Options{})
			w.Run(Hour)
			if _, hasKey := w.Key("new"); hasKey {
				t.Fatal("the key didn't wait for the rotation")
			}
			wantSignature(t, w.Author(), "k")

			vote(w, leaver)
			awaitKey(t, w, "new")
		})
	}
}

// TestLeaverStopsInTheMiddleOfOtherWork checks that one vote is enough, whatever was under way.
func TestLeaverStopsInTheMiddleOfOtherWork(t *testing.T) {
	needMockCrypto(t)
	isInCeremony := func(w *World) func() bool { return func() bool { return w.ledger.isInCeremony } }
	work := map[string]func(w *World){
		"rotation": func(w *World) {
			w.Rotate()
			w.Until("the ceremony begins", Minute, isInCeremony(w))
		},
		"key generation": func(w *World) {
			w.NewKey("open", keys.Bitcoin, keys.Options{})
			w.Until("the ceremony begins", Minute, isInCeremony(w))
		},
		"replacement of another member": func(w *World) {
			w.Join(w.Nodes[0])
			w.Until("the ceremony begins", Minute, isInCeremony(w))
		},
		"upgrade": func(w *World) { w.Upgrade(10 * Second) },
	}

	for what, begin := range work {
		for how, vote := range votesForASeat {
			t.Run(what+"/"+how, func(t *testing.T) {
				w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true, Jobs: Range{Second, 5 * Second}})
				leaver := w.Nodes[3]
				begin(w)

				stopAfterLeaving(w, leaver)
				w.Run(Minute)
				vote(w, leaver)
				w.Until("the leaver has departed", Hour, func() bool { return !leaver.IsMember() })
				w.Settle()

				w.NewKey("new", keys.Bitcoin, keys.Options{})
				awaitKey(t, w, "new")
				wantSignature(t, w.Author(), "k")
			})
		}
	}
}

// TestStoppedLeaversDoNotHoldUpOtherWork stops as many leavers as each federation can do without.
func TestStoppedLeaversDoNotHoldUpOtherWork(t *testing.T) {
	needMockCrypto(t)
	for members, count := range map[int]int{3: 1, 4: 1, 7: 2} {
		t.Run(fmt.Sprint(members, " members"), func(t *testing.T) {
			w := createFederation(t, Config{Founders: members, IgnoreAlerts: true})
			leavers := w.Nodes[:count]
			for _, n := range leavers {
				stopAfterLeaving(w, n)
			}

			wantSignature(t, w.Author(), "k")
			w.NewKey("new", keys.Bitcoin, keys.Options{})
			awaitKey(t, w, "new")

			for _, n := range leavers {
				w.Join(n)
			}
			haveDeparted := func() bool { return !slices.ContainsFunc(leavers, (*Node).IsMember) }
			w.Until("the leavers have departed", Hour, haveDeparted)
			wantSignature(t, w.Author(), "new")
		})
	}
}

// TestTwoLeaversCannotCountOnEachOther has two of four members ask to leave. Each can reach three others, but no vote
// could repair the federation if both stopped.
func TestTwoLeaversCannotCountOnEachOther(t *testing.T) {
	needMockCrypto(t)
	w := createFederation(t, Config{Founders: 4, IgnoreAlerts: true})
	w.checkOnlySafety()
	first, second := w.Nodes[2], w.Nodes[3]
	askToLeave(w, first)
	w.Until("the first leaver may stop", logLimit, first.mayStop)

	askToLeave(w, second)
	w.Run(Minute)
	if second.mayStop() {
		w.stopLeaver(second)
	}
	w.stopLeaver(first)

	w.Until("the first leaver is replaced", Hour, w.Join(first).IsMember)
	w.Until("the second leaver may stop", logLimit, second.mayStop)
}

// TestLeaverCannotCountOnADepartingMember has one of three members ask to leave while another is being removed. If
// the leaver stopped after its part in the ceremony, the handover would create a committee of two that can't decide.
func TestLeaverCannotCountOnADepartingMember(t *testing.T) {
	needMockCrypto(t)
	for delay := Time(0); delay <= 600; delay += 100 {
		t.Run(fmt.Sprint("after ", duration(delay)), func(t *testing.T) {
			w := createFederation(t, Config{Founders: 3, IgnoreAlerts: true})
			w.checkOnlySafety()
			removed, leaver := w.Nodes[1], w.Nodes[2]
			w.Remove(removed)
			w.Until("the ceremony begins", Minute, func() bool { return w.ledger.isInCeremony })
			w.Run(delay)

			w.Leave(leaver)
			if w.run(Minute, leaver.mayStop) {
				w.stopLeaver(leaver)
			}
			w.Run(Minute)

			w.Until("the leaver is replaced", Hour, w.Join(leaver).IsMember)
		})
	}
}

// wantRefund waits until the world's deadlines are met, and checks that a node's wallet got its bond back.
func wantRefund(t *testing.T, w *World, n *Node) {
	t.Helper()
	w.Settle()
	if got, want := w.economy.received(walletScript(n)), bondParams().Amount; got < want*99/100 {
		t.Errorf("%v got %v, want its bond of %v less a fee", n, got, want)
	}
}

// TestStoppedLeaverIsRefundedAfterTheLeaveTimeout checks rule bonds-5. Meanwhile, the others pay and renew their bonds.
func TestStoppedLeaverIsRefundedAfterTheLeaveTimeout(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4, IgnoreAlerts: true}, Funds{Bonds: true})
	leaver := w.Nodes[3]
	stopAfterLeaving(w, leaver)
	wantPaid(t, w, w.Pay(1, BTC/10))
	if !w.economy.escrow.hasBond(leaver) {
		t.Fatal("the leaver was refunded before the timeout")
	}

	w.passLeaveTimeout()

	wantRefund(t, w, leaver)
	if !leaver.IsMember() {
		t.Error("the leaver lost its seat without a vote")
	}
	w.Until("the leaver is replaced", Day, w.Join(leaver).IsMember)
	wantPaid(t, w, w.Pay(1, BTC/10))
}

// TestStoppedLeaverIsRefundedAfterAVote checks rule bonds-5. The others can still spend from the key that the leaver
// had a share of.
func TestStoppedLeaverIsRefundedAfterAVote(t *testing.T) {
	needMockCrypto(t)
	for name, vote := range votesForASeat {
		t.Run(name, func(t *testing.T) {
			w := funded(t, Config{Founders: 4}, Funds{Bonds: true, Pool: true})
			leaver := w.Nodes[3]
			oldAddress := w.Address()
			w.MineReward()
			stopAfterLeaving(w, leaver)

			vote(w, leaver)
			w.Until("the leaver has departed", Day, func() bool { return !leaver.IsMember() })

			wantRefund(t, w, leaver)
			w.Deposit(oldAddress, 20*BTC)
			w.Mine(bond.Confirmations)
			wantPaid(t, w, w.Pay(1, 25*BTC))
		})
	}
}

// TestFounderLeavesBeforeItPays checks that the first bond transaction doesn't wait for a stopped leaver's deposit.
func TestFounderLeavesBeforeItPays(t *testing.T) {
	needMockCrypto(t)
	t.Parallel()
	w := New(t, Config{Founders: 4, IgnoreAlerts: true, Funds: &Funds{Bonds: true}, Trace: *trace})
	leaver := w.Nodes[3]
	leaver.neverPays = true
	w.Until("setup finishes", Hour, func() bool { return len(w.ledger.keys) > 0 })

	stopAfterLeaving(w, leaver)
	w.Settle()

	if !w.economy.escrow.hasBond(w.Nodes[0]) {
		t.Error("the other founders have no bonds")
	}
}
