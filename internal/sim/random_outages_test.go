package sim

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/member/drive"
	"github.com/frostfed/frostfed/internal/protocols/replica"
)

// TestOperatorsDoNotStartTwoRolledBackMembers restores both members of a federation of two. They wouldn't abstain, so
// their operators have to notice that the log is lost.
func TestOperatorsDoNotStartTwoRolledBackMembers(t *testing.T) {
	needMockCrypto(t)
	s := newOutageScenario(createFederation(t, Config{Founders: 2, IgnoreAlerts: true}))
	s.checkOnlySafety()
	backups := []drive.Disk{s.Nodes[0].Backup(), s.Nodes[1].Backup()}
	s.Post(s.Author(), 10)
	s.Settle()

	for i, n := range s.Nodes {
		s.restoreFrom(n, backups[i])
	}
	s.Run(recoveryTime)

	a := advise(s.World)
	if hasRecovered := a.recoverFederation(); hasRecovered || !slices.Contains(a.steps, "rescue") {
		t.Errorf("the operators followed %q, want a rescue", a.steps)
	}
}

// TestLosingTheFederationBeforeAFallbackIsSigned stops the members between deciding a reward's balance table and
// signing its fallback payout. The watchtower must still pay out the earlier reward.
func TestLosingTheFederationBeforeAFallbackIsSigned(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 2}, Funds{Pool: true})
	covered := w.MineReward()
	w.Settle()

	w.economy.requirements.isSuspended = true
	uncovered := w.MineReward()
	w.Until("the balance table is decided", Minute, func() bool { return w.economy.pool.rewards[1].hasTable })
	w.StopForever()

	if got := w.economy.received(covered); got == 0 {
		t.Errorf("the miner of the first reward received nothing, want a fallback payout")
	}
	if got := w.economy.received(uncovered); got != 0 {
		t.Errorf("the miner of the second reward received %v, want nothing", got)
	}
}

// TestFormerColluderApprovesASweep needs the vote of a colluder that has given up, because another member's clock has
// expired the proposal. Sweeps wait for the operators after a cancellation (spec treasury-11).
func TestFormerColluderApprovesASweep(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4, IgnoreAlerts: true}, Funds{})
	w.checkOnlySafety()
	w.economy.requirements.isSuspended = true
	colluder, slow := w.Nodes[0], w.Nodes[1]
	w.Corrupt(colluder)
	slow.clockError = -30 * Day // Once it's corrected, the sweep's proposal will look a month old.

	w.CancelNextSystemPayment()
	w.Rotate()
	w.Until("another sweep is proposed", Day, func() bool {
		isSweep := func(p replica.Proposal) bool { return p.Author == "" }
		isCanceled := slices.ContainsFunc(w.economy.audit.payments, (*payment).isCanceledSystemPayment)
		return isCanceled && slices.ContainsFunc(w.ledger.open, isSweep)
	})
	w.Run(Minute)
	slow.clockError = 0

	w.payDebts()
}
