package bonds_test

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A convicter is a module that convicts nodes, as package keys does for a bad dealing. Its direct operation is the
// offender's ID followed by the offense.
type convicter struct{ members *membership.Module }

func (convicter) Name() string                           { return "convicter" }
func (convicter) Check(module.View, module.Motion) error { return bonds.ErrMalformed }
func (convicter) Decide(module.Env, module.Motion) error { return bonds.ErrMalformed }
func (convicter) EndEntry(module.Env)                    {}
func (convicter) Snapshot() []byte                       { return nil }
func (convicter) Restore([]byte) error                   { return nil }

func (j convicter) Apply(env module.Env, from module.MemberID, directOp []byte) error {
	j.members.Convict(env, module.MemberID(directOp[:len(from)]), string(directOp[len(from):]))
	return nil
}

func (w *world) convict(m *member, offense string) {
	w.t.Helper()
	must.Do(w.t, w.Voters()[0].Submit("convicter", []byte(string(m.ID)+offense)))
}

// TestDepartedMemberIsRefundedAfterHandover checks rules bonds-5 and bonds-13: the refund waits for the handover and
// the new key, the handover doesn't wait for Bitcoin, and the refund reaches a departing member's wallet while it's
// offline.
func TestDepartedMemberIsRefundedAfterHandover(t *testing.T) {
	w := newBonded(t, 5)
	leaver := w.Members[4]
	w.Holds = moduletest.Holds{Ceremonies: true, KeyProofs: true}
	w.leave(leaver)
	w.mine(6)
	w.wantNoBondTx("before the handover")
	w.Holds.Ceremonies = false
	w.Settle()
	w.wantMember(leaver, false, "without another block")
	w.wantStage(leaver, bonds.RefundDue, "after the handover")
	w.wantNoBondTx("before the new key is usable")
	w.wantWait(bonds.WaitTransaction, true, "before the new key is usable")

	w.Holds.KeyProofs = false
	w.Settle()
	leaver.Stop()
	w.mine(6)
	if s := w.status(leaver); s.Stage != bonds.Returning || s.Value != amount || w.refunded(leaver) != amount {
		t.Fatalf("status %+v and a refund of %v, want %v refunded", s, w.refunded(leaver), amount)
	}
	w.wantStage(leaver, bonds.Refunded, "after the return")
	w.mine(5)
	if d := w.verify(2)[1].Descriptor; len(d.Bonds) != 4 || len(d.Refunds) != 1 || len(d.Members) != 4 {
		t.Errorf("an outsider sees %+v, want one bond transaction with four members, four bonds and a refund", d)
	}
	isRefund := func(e wallet.LedgerPosted) bool { return e.Entry.Kind == bonds.KindRefund }
	entry := xslices.Find(moduletest.Only[wallet.LedgerPosted](w.Events), isRefund).Entry
	if entry.Out+entry.Fee != amount || entry.Reference != leaver.Card.Name {
		t.Errorf("ledger entry of the refund = %+v, want %v for %v", entry, amount, leaver)
	}
}

// TestPenaltiesGoToTheFeeReserve checks rules bonds-5 and bonds-9: only a vote or a proof leads to a penalty, the
// highest penalty applies, and no member profits from it.
func TestPenaltiesGoToTheFeeReserve(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 8)
	votedOut, silent, faulty, twoFaced := w.Members[4], w.Members[5], w.Members[6], w.Members[7]
	before := w.app().bonds.Reserve().Value
	w.Holds.Ceremonies = true
	w.Remove(votedOut)
	w.convict(faulty, evidence.KindBadDealing)
	w.convict(twoFaced, echo.FaultEquivocation)
	w.convict(twoFaced, evidence.KindBadDealing)
	w.leave(twoFaced)
	silent.Stop()
	w.Run(3*moduletest.Day + 7*moduletest.Hour)
	w.MustDecide(membership.Name,
		membership.RemoveAndSlashProposal(w.Committee().Number, silent.ID, membership.MinMembers))
	w.Holds.Ceremonies = false
	w.Settle()
	w.mine(6)

	var penalties bitcoin.Sat
	want := map[*member]bitcoin.Sat{votedOut: 0, silent: amount / 20, faulty: amount / 5, twoFaced: amount}
	for m, penalty := range want {
		if got := w.refunded(m); got != amount-penalty || w.status(m).Penalty != penalty {
			t.Errorf("refund of %v = %v with status %+v, want a penalty of %v", m, got, w.status(m), penalty)
		}
		penalties += penalty
	}
	last := w.verify(2)[1]
	if last.Reserve != before+penalties-last.Fee {
		t.Errorf("reserve = %v, want %v and penalties of %v minus the fee of %v",
			last.Reserve, before, penalties, last.Fee)
	}
	if slices.ContainsFunc(last.Descriptor.Bonds, func(b bond.Bond) bool { return b.Value != amount }) {
		t.Errorf("the remaining bonds are %+v, want %v each", last.Descriptor.Bonds, amount)
	}
}

// TestProofsCountUntilTheRefundIsBuilt checks rules bonds-5 and membership-3: a departed member can still be slashed,
// but a refund that may have been signed doesn't change.
func TestProofsCountUntilTheRefundIsBuilt(t *testing.T) {
	w := newBonded(t, 5)
	w.Unchecked = false
	leaver := w.Members[4]
	w.Holds.KeyProofs = true
	w.leave(leaver)
	w.wantMember(leaver, false, "after it has left")
	w.convict(leaver, evidence.KindBadDealing)
	w.Holds.KeyProofs = false
	w.Settle()
	w.convict(leaver, echo.FaultEquivocation)
	w.bump(3)
	w.mine(6)
	if got, want := w.refunded(leaver), amount-amount/5; got != want {
		t.Errorf("refund = %v, want %v", got, want)
	}
	w.verify(2)
}

// TestMemberThatCannotDepartIsRefunded checks rules bonds-5 and bonds-8: a member that can't depart is refunded after
// the timeout, and doesn't owe a new deposit.
func TestMemberThatCannotDepartIsRefunded(t *testing.T) {
	w := newBonded(t, 4)
	leaver := w.Members[3]
	w.leave(leaver)
	w.mine(24)
	w.wantNoBondTx("one block before the timeout")
	w.mine(1)
	w.mine(6)
	w.wantMember(leaver, true, "as one of four")
	if got := w.refunded(leaver); got != amount {
		t.Errorf("refund = %v, want %v", got, amount)
	}
	w.wantWait(bonds.WaitDeposit, false, "for a member that has asked to leave")
	w.verify(2)
}

// TestDroppedPendingMemberIsRefundedAndNeedsANewBond checks rules bonds-4 and bonds-5: the bond from an earlier
// admission is refunded, and can't be used to admit the same card again.
func TestDroppedPendingMemberIsRefundedAndNeedsANewBond(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 4)
	pendingMember, _ := w.apply()
	w.mine(1)
	w.Remove(pendingMember)
	w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, pendingMember.Card, "", 0))
	w.deposit(pendingMember)
	w.mine(6)
	w.wantMember(pendingMember, false, "with the bond of its first admission")
	w.mine(6)
	w.wantMember(pendingMember, true, "with a new bond")
	if last := w.verify(3)[2]; len(last.Joined) != 1 || w.refunded(pendingMember) != amount {
		t.Errorf("the bond transaction bonds %v and refunds %v, want one new bond and %v",
			owners(last.Joined), w.refunded(pendingMember), amount)
	}
}

// TestExitWinsTheRace checks rules bonds-6, bonds-7 and bonds-8: when an exit spends a bond before a bond transaction
// does, the transaction is rebuilt, outsiders see the exit, and the member is voted out after a week without a deposit.
func TestExitWinsTheRace(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 5)
	leaver := w.Members[4]
	exit := w.exit(leaver, w.claims(leaver), bond.BondPath)
	w.idle(53)
	if err := w.market.Fork().Reorg(0, exit); err == nil {
		t.Fatal("an exit is valid one block before the delay has passed")
	}
	w.idle(1)
	if !spends(w.pending(), exit.TxIn[0].PreviousOutPoint) {
		t.Fatal("the renewal didn't spend the bond, so there is no race")
	}
	w.mineTx(exit)
	w.mine(6)
	last := w.verify(2)[1]
	if len(last.Released) != 1 || last.Released[0].Name != leaver.Card.Name || !last.Released[0].HasExited {
		t.Errorf("an outsider sees the released bonds %+v, want the exit of %v", last.Released, leaver)
	}
	if exits := moduletest.Only[bonds.Exited](w.Events); len(exits) != 1 || exits[0].TxID != exit.TxHash() {
		t.Errorf("events = %+v, want the exit %v", exits, exit.TxHash())
	}

	w.Run(6 * moduletest.Day)
	w.wantMember(leaver, true, "after six days without a bond")
	w.Run(2 * moduletest.Day)
	w.wantMember(leaver, true, "after eight days without a bond")
	w.Remove(leaver)
	w.mine(6)
	w.verify(3)
	if w.refunded(leaver) != 0 {
		t.Errorf("the member that exited was also refunded %v", w.refunded(leaver))
	}
}

// TestExitDuringAnOutage has a pending member withdraw its bond while the members aren't following the chain. Once they
// catch up, they must keep it out and renew the other bonds (spec bonds-4, bonds-6).
func TestExitDuringAnOutage(t *testing.T) {
	w := newBonded(t, 2)
	pendingMember, _ := w.apply()
	w.mine(1)
	exit := w.exit(pendingMember, w.claims(pendingMember), bond.BondPath)

	w.market.MineEmpty(int(w.params.Delay))
	w.mineTx(exit)
	w.wantMember(pendingMember, false, "after withdrawing its bond")

	w.mine(6)
	if got := owners(w.verify(3)[2].Descriptor.Bonds); len(got) != 2 {
		t.Errorf("the renewal has bonds for %v, want only the two founders", got)
	}
}

// TestUndoneExitLeavesTheBondToItsOwner checks rules bonds-6 and bonds-7: if the bond transaction without a bond
// confirms and the exit doesn't, the history still verifies, the owner can exit again, and a new deposit gives it a new
// bond.
func TestUndoneExitLeavesTheBondToItsOwner(t *testing.T) {
	w := newBonded(t, 4)
	w.Unchecked = false
	leaver := w.Members[3]
	exit := w.exit(leaver, w.claims(leaver), bond.BondPath)
	w.idle(54)
	w.mineTx(exit)
	w.reorg(1, w.pending())
	w.idle(5)
	if released := w.verify(2)[1].Released; len(released) != 1 || released[0].HasExited {
		t.Fatalf("an outsider sees %+v, want a released bond without an exit", released)
	}
	w.mineTx(w.exit(leaver, w.claims(leaver), bond.BondPath))
	w.deposit(leaver)
	w.mine(6)
	w.mine(6)
	w.wantStage(leaver, bonds.Locked, "after a new deposit")
	if released := w.verify(3)[1].Released; !released[0].HasExited {
		t.Errorf("an outsider sees %+v, want the later exit", released)
	}
}

// TestEveryMemberExitsWhenAllAreGone checks rule bonds-10: the claims that a member has saved are enough, even if an
// earlier attempt of the last bond transaction confirms after the federation has stopped.
func TestEveryMemberExitsWhenAllAreGone(t *testing.T) {
	w := newBonded(t, 4)
	w.Rotate()
	hidden := w.pending()
	w.bump(5)
	saved := xslices.Map(w.Members, w.claims)
	for _, m := range w.Members {
		m.Stop()
	}
	_, err := w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{hidden}, IgnoreMempool: true})
	must.Do(w.t, err)
	w.market.Mine(59)
	for i, m := range w.Members {
		must.Do(w.t, w.market.Submit(w.exit(m, saved[i], bond.BondPath)))
		w.market.Mine(1)
		if got := w.market.Balance(market.Script(m.String())); got < amount-1000 {
			t.Errorf("%v withdrew %v, want its bond of %v minus a fee", m, got, amount)
		}
	}
}
