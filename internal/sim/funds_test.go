package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// funded returns a world whose treasury holds 12 BTC, and whose members have their bonds if it has any.
func funded(t *testing.T, cfg Config, funds Funds) *World {
	t.Helper()
	t.Parallel()
	cfg.Trace = *trace
	cfg.Funds = &funds
	w := New(t, cfg)
	w.Settle()
	w.Fund()
	return w
}

// wantPaid waits until all payouts are paid, and returns how many blocks that took.
func wantPaid(t *testing.T, w *World, payouts ...*Payout) (blocks int) {
	t.Helper()
	start := w.Market().Height()
	for _, p := range payouts {
		w.Until(fmt.Sprintf("%q is paid", p.ID), Day, p.IsPaid)
	}
	return int(w.Market().Height() - start)
}

// wantSwept checks that the current key holds every UTXO of the treasury that is worth moving.
func wantSwept(t *testing.T, w *World) {
	t.Helper()
	w.Settle()
	audit := &w.economy.audit
	for _, utxo := range audit.unspent(treasury.Name) {
		if key := audit.scripts[string(utxo.Script)].key; key < len(audit.keys)-1 && utxo.Value >= worthSweeping {
			t.Errorf("%v are at key %d of %d, want them at the newest", utxo.Value, key+1, len(audit.keys))
		}
	}
}

// untilAttempts waits until the next payment has count attempts and the latest is signed, then returns the payment.
func untilAttempts(w *World, count int) *payment {
	first := len(w.economy.audit.payments)
	w.Until(fmt.Sprintf("a payment has %d signed attempts", count), Day, func() bool {
		payments := w.economy.audit.payments
		return len(payments) > first && len(payments[first].attempts) >= count && payments[first].newest().signed != nil
	})
	return w.economy.audit.payments[first]
}

// TestBankedSignaturesHoldUpNoBondTxAndPayNothingTwice checks that a faulty member gains nothing by saving signed
// attempts and getting them mined later. Payouts are paid once, and a new member joins with its bond in the meantime.
func TestBankedSignaturesHoldUpNoBondTxAndPayNothingTwice(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{Bonds: true})
	faulty := w.Nodes[0]
	w.Corrupt(faulty, BankSignatures, WithholdSignatures)
	joiner := w.Join(nil)

	var payouts []*Payout
	for faulty.agent.outdatedMined < 2 {
		if len(payouts) == 10 {
			t.Fatalf("%d outdated attempts were mined in ten jams, want the attack to work", faulty.agent.outdatedMined)
		}
		w.Jam(8, bitcoin.PerVByte(30))
		payouts = append(payouts, w.Pay(3, BTC/10))
		w.Run(8 * blockInterval)
	}

	wantPaid(t, w, payouts...)
	wantSwept(t, w)
	if !joiner.IsMember() {
		t.Errorf("members = %v, want %v among them", w.Members(), joiner)
	}
	if !w.economy.escrow.hasBond(joiner) {
		t.Errorf("%v has no bond, want one", joiner)
	}
}

// TestDeepReorgVoidsChildWithoutPayingTwice checks that a payout whose change input vanishes
// is paid again, but only once its first payment can never confirm.
func TestDeepReorgVoidsChildWithoutPayingTwice(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{})
	w.Jam(3, bitcoin.PerVByte(30))
	parent := w.Pay(1, 11*BTC)
	untilAttempts(w, 2)
	wantPaid(t, w, parent)
	child := w.Pay(1, BTC/10)
	wantPaid(t, w, child)
	w.Mine(chainstate.FinalDepth - 5)
	w.Settle()

	if isSwapped := w.SwapAttempt(); !isSwapped {
		t.Fatal("no older attempt can replace the one in the block")
	}
	if child.IsPaid() {
		t.Fatal("the older attempt didn't void the child")
	}

	if blocks := wantPaid(t, w, child); blocks > chainstate.SafeDepth {
		t.Errorf("the child took %d more blocks, want it paid once the conflict is final", blocks)
	}
}

// TestDoubleSpentDepositDelaysAPayoutUntilOperatorsAbandonIt checks that the payout is not paid again while the
// double-spent deposit can still confirm, and that the wait ends afterwards.
func TestDoubleSpentDepositDelaysAPayoutUntilOperatorsAbandonIt(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{})
	deposit := w.Deposit(w.Address(), 5*BTC)
	w.Mine(chainstate.SafeDepth)
	w.Settle()
	payout := w.Pay(1, BTC)
	wantPaid(t, w, payout)

	if isReversed := w.DoubleSpend(deposit); !isReversed {
		t.Fatal("the deposit cannot be double-spent")
	}
	if payout.IsPaid() {
		t.Fatal("the double spend didn't void the payout")
	}

	w.Run(10 * Second)
	if !w.Nodes[0].waitsFor(wallet.WaitReorganized) {
		t.Errorf("the waits are %v, want one that names the reorganization", w.Nodes[0].describe())
	}
	wantPaid(t, w, payout)
}

// TestMemberWaitsForItsReservedDeposit undoes a member's bond, and then the block with its new deposit. The bond
// transaction confirms without that deposit, which stays reserved until the payment is final (spec wallet-2).
func TestMemberWaitsForItsReservedDeposit(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4}, Funds{Bonds: true})
	escrow := w.economy.escrow
	n := w.Join(nil)
	w.Until("the node has a seat", Day, n.IsMember)
	w.Settle()
	if isUndone := w.DoubleSpend(escrow.deposits[n]); !isUndone {
		t.Fatal("couldn't undo the member's first deposit")
	}
	n.neverPays = true
	w.Run(Minute)
	w.Mine(chainstate.FinalDepth) // Blocks wouldn't count against the deadline while a conflict is open.
	w.Run(Minute)
	n.neverPays = false
	w.Until("the member has a new bond", Day, func() bool { return escrow.hasBond(n) })

	w.Reorg(w.Market().Depth(escrow.deposits[n].Hash))
	w.Run(10 * Second)
	rebuilt := escrow.bondTxs[len(escrow.bondTxs)-1]
	w.Reorg(0, escrow.audit.attempts[rebuilt.TxID].signed)
	if escrow.hasBond(n) {
		t.Fatal("the member still has a bond, want the bond transaction to confirm without its deposit")
	}

	w.Until("the member has a bond again", Day, func() bool { return escrow.hasBond(n) })
}

// TestLongBacklogOfBlocksTakesSeveralBatches checks that the deadline for reading the chain allows for the size of a
// batch (spec chain-2).
func TestLongBacklogOfBlocksTakesSeveralBatches(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4, Latency: Range{2 * Second, 2 * Second}}, Funds{})

	w.Mine(20 * fullBatch)

	if took := w.Until("the state is at the tip", Hour, w.economy.audit.isAtTip); took < 5*blockInterval {
		t.Errorf("reading took %v, want it to outlast the usual deadline", duration(took))
	}
}

// TestAbsurdOperationsHaltNeitherTheLogNorAPayout checks that well-formed proposals for unknown keys, UTXOs and
// payments are skipped or refused, and that a faulty member can neither move funds nor change the fee rate.
func TestAbsurdOperationsHaltNeitherTheLogNorAPayout(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{Bonds: true, Pool: true})
	skipped := collect[replica.Skipped](w, w.Nodes[1])
	ended := collect[replica.Ended](w, w.Nodes[1])
	reserved := collect[treasury.Reserved](w, w.Nodes[1])

	unknownKeys := Tactic{Name: "name unknown keys", command: func(a *agent, cmd *command) {
		cmd.Ops = append(cmd.Ops, openOp(keys.Name, keys.RetireProposal(fmt.Sprint(keys.TreasuryPrefix, cmd.Seq+1))))
	}}
	isRefusedSpend := func(e replica.Ended) bool { return isSpend(e.Proposal) && e.Outcome == replica.Refused }
	// The log skips most of what Embezzle draws, so that tactic alone may never cause a vote.
	steal := Tactic{Name: "steal", command: func(_ *agent, cmd *command) {
		if !slices.ContainsFunc(*ended, isRefusedSpend) {
			thief := []bitcoin.Payee{{Script: market.Script("adversary"), Amount: BTC / 100}}
			list := must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, "theft", thief))
			cmd.Ops = append(cmd.Ops, openOp(treasury.Name, must.Get(treasury.PayoutProposal(list, nil, false))))
		}
	}}
	w.Corrupt(w.Nodes[0], unknownKeys, steal, Embezzle, MisreportFees, GrabAddresses, FlipVotes, KeepBusy)

	w.DepositToNewAddress(w.Nodes[1], BTC)
	for range 10 {
		if blocks := wantPaid(t, w, w.Pay(2, BTC/10), w.Pay(1, BTC/10)); blocks > chainstate.SafeDepth {
			t.Errorf("two lists took %d blocks, want at most %d", blocks, chainstate.SafeDepth)
		}
	}

	if len(*skipped) == 0 {
		t.Error("no command was skipped, want some")
	}
	if len(*reserved) < 3 {
		t.Errorf("%d addresses were reserved, want at least 3", len(*reserved))
	}
	if !slices.ContainsFunc(*ended, isRefusedSpend) {
		t.Error("the members didn't refuse any spends")
	}
	w.Settle()
}

// TestFundsSurviveAFaultyMemberAndALeaverThatSwitchesOff checks that the next committee can spend from the first key
// even though the faulty member never signs. This includes deposits that arrive long after the membership change.
func TestFundsSurviveAFaultyMemberAndALeaverThatSwitchesOff(t *testing.T) {
	w := funded(t, Config{Founders: 4}, Funds{})
	w.Corrupt(w.Nodes[0], WithholdSignatures, BankSignatures)

	leaver := w.Nodes[1]
	w.Join(leaver)
	w.Until("the leaver has switched off", Hour, leaver.IsGone)
	wantSwept(t, w)

	w.Rotate()
	w.Settle()
	w.Mine(2 * lockTime)

	w.Deposit(w.FirstAddress(), 20*BTC)
	wantPaid(t, w, w.Pay(1, 31*BTC))
	wantSwept(t, w)
}

// TestSlowAnswersDelayNoPayoutAndSlashNobody checks that a member that's catching up isn't at the mercy of a faulty
// member that claims far slots and answers just before each timeout. The payout needs the lagging member's signature.
func TestSlowAnswersDelayNoPayoutAndSlashNobody(t *testing.T) {
	level.Need(t, level.CI)
	_, _, tuning := timeouts()
	tuning.Timeouts.Silence = 5 * Minute
	tuning.Heartbeat = Minute
	w := funded(t, Config{Founders: 5, Tuning: tuning}, Funds{Bonds: true})
	victim := w.Nodes[1]
	w.Corrupt(w.Nodes[0], AnswerLate, ClaimFarSlots, WithholdBlobs, WithholdSignatures)

	victim.Stop()
	payout := w.Pay(1, BTC)
	w.Mine(10)
	w.Run(Minute)

	victim.Start()
	if took := w.Until("the payout is paid", Hour, payout.IsPaid); took > 2*blockInterval {
		t.Errorf("the payout took %v after the member's return, want at most two blocks", duration(took))
	}

	w.Run(2 * tuning.Timeouts.Silence)
	if w.ledger.hasCause[victim] {
		t.Errorf("%v lost its seat", victim)
	}
	if !w.economy.escrow.hasBond(victim) {
		t.Errorf("%v lost its bond", victim)
	}
}

// TestWhoeverCanSignCanAlsoRunTheLog checks that with five members, the log and signing share a threshold of four.
// Three members can't approve or sign anything, and report why. The payout goes through as soon as a fourth returns.
func TestWhoeverCanSignCanAlsoRunTheLog(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 5}, Funds{})
	w.Nodes[0].SwitchOff()
	w.Nodes[1].Stop()

	payout := w.Pay(1, BTC)
	w.Run(4 * blockInterval)
	if payout.State != 0 {
		t.Fatalf("with three members the payout is %v, want it not yet accepted", payout.State)
	}
	if !w.Nodes[2].waitsFor(replica.WaitCommand) {
		t.Fatalf("%s; want a wait for its command", w.Nodes[2].describe())
	}

	w.Nodes[1].Start()
	if blocks := wantPaid(t, w, payout); blocks > 3 {
		t.Errorf("with four of five members the payout took %d blocks, want at most 3", blocks)
	}
}

// TestMemberThatRefusesEverythingIsVotedOutAndRefunded checks that operators can remove a member that stays online and
// leaves no evidence. Payouts continue in the meantime, and the member isn't slashed.
func TestMemberThatRefusesEverythingIsVotedOutAndRefunded(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 5}, Funds{Bonds: true})
	refuser := w.Nodes[0]
	refuse := Tactic{
		Name: "refuse",
		command: func(_ *agent, cmd *command) {
			cmd.Observations = nil
			cmd.Ops = xslices.Map(w.ledger.open, func(r replica.Proposal) replica.Op {
				return proposalOp(replica.OpNo, r.ID)
			})
		},
		send: func(_ *agent, m *message) {
			if m.protocol == protocols.Sign || m.protocol == protocols.Module || m.protocol == protocols.Echo {
				m.body = nil
			}
		},
	}
	w.Corrupt(refuser, refuse)

	payout := w.Pay(1, BTC)
	removal := w.Remove(refuser)
	w.Until("the operators have decided", Minute, removal.IsDone)
	w.Until("the member has gone", Minute, func() bool { return !refuser.IsMember() })
	refuser.SwitchOff()

	wantPaid(t, w, payout)
	wantSwept(t, w)
	w.Until("the refund is in the member's wallet", Hour, func() bool {
		return w.economy.received(walletScript(refuser)) > 0
	})
	if got := w.economy.received(walletScript(refuser)); got < bondParams().Amount-1000 {
		t.Errorf("the refund is %v, want the whole bond of %v less a fee", got, bondParams().Amount)
	}
}

// TestCheatersPayThePenaltyForTheirOffense checks rule bonds-5. The world checks the amounts to the satoshi.
func TestCheatersPayThePenaltyForTheirOffense(t *testing.T) {
	needMockCrypto(t)
	for _, c := range []struct {
		tactic Tactic
		refund bitcoin.Sat
	}{{SignBadly, BTC * 8 / 10}, {BroadcastTwice, 0}} {
		t.Run(c.tactic.Name, func(t *testing.T) {
			w := funded(t, Config{Founders: 5}, Funds{Bonds: true})
			cheater := w.Nodes[0]
			w.Corrupt(cheater, c.tactic)

			w.Rotate()
			w.Until("the cheater has lost its bond", Hour, func() bool { return !w.economy.escrow.hasBond(cheater) })
			w.Settle()

			if got := w.economy.received(walletScript(cheater)); got > c.refund || got < c.refund-1000 {
				t.Errorf("the refund is %v, want %v less a fee", got, c.refund)
			}
		})
	}
}

// TestPausesStopPaydaysAndPayoutsButNoRenewal checks that pausing two of four members stops all spending even though
// the faulty member approves and signs, and that fallback payouts don't unlock in the meantime.
func TestPausesStopPaydaysAndPayoutsButNoRenewal(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{Pool: true})
	renewals := collect[poolstate.RenewalBegun](w, w.Nodes[1])
	miner := w.MineReward()
	w.Corrupt(w.Nodes[0], BankSignatures)
	w.Settle()

	w.Pause(w.Nodes[1], 6*blockInterval)
	w.Pause(w.Nodes[2], 6*blockInterval)
	w.Run(10 * Second)

	payout := w.Pay(1, BTC)
	w.Mine(renewalAge)
	w.Run(5 * blockInterval)
	if payout.State != 0 {
		t.Fatalf("during the pause the payout is %v, want it not yet accepted", payout.State)
	}
	if got := w.economy.received(miner); got > 0 {
		t.Fatalf("during the pause the miner has received %v, want nothing", got)
	}
	if len(*renewals) != 1 {
		t.Fatalf("during the pause %d renewals began, want one", len(*renewals))
	}

	w.Settle()
	if !payout.IsPaid() {
		t.Error("the payout is unpaid after the pause")
	}
	if w.economy.received(miner) == 0 {
		t.Error("the miner is unpaid after the pause")
	}
}

// TestWatchtowerPaysTheMinersWheneverAllMembersDie checks the fallback payouts at each step of a payday, and that
// members can withdraw their bonds unilaterally.
func TestWatchtowerPaysTheMinersWheneverAllMembersDie(t *testing.T) {
	level.Need(t, level.CI)
	steps := map[string]func(*World) bool{
		"fan-out signed": func(w *World) bool {
			return slices.ContainsFunc(w.economy.audit.payments, func(p *payment) bool {
				return p.owner == poolstate.Name && w.Market().InMempool(p.newest().id)
			})
		},
	}
	if level.AtLeast(level.Long) {
		steps["before the payday"] = func(*World) bool { return true }
		steps["payday decided"] = func(w *World) bool { return w.economy.pool.lastPayday > 0 }
		steps["batch paid"] = func(w *World) bool { return w.economy.received(market.Script("bob")) > 0 }
	}

	for name, isReached := range steps {
		t.Run(name, func(t *testing.T) {
			w := funded(t, Config{Founders: 4}, Funds{Bonds: true, Pool: true})
			w.MineReward()
			w.Mine(chainstate.FinalDepth / 2)
			w.MineReward()
			w.Settle()
			w.Mine(chainstate.FinalDepth / 2)
			w.Until(name, Hour, func() bool { return isReached(w) })
			w.StopForever()
		})
	}
}

// TestFallbackPayoutPaysASmallMiner checks rule pool-14. Once a payday has paid the larger miners, the carry is too
// small for a root transaction.
func TestFallbackPayoutPaysASmallMiner(t *testing.T) {
	needMockCrypto(t)
	for name, hasPayday := range map[string]bool{"before the payday": false, "after the payday": true} {
		t.Run(name, func(t *testing.T) {
			w := funded(t, Config{Founders: 4}, Funds{Pool: true})
			w.MineReward()
			w.Settle()
			if hasPayday {
				w.Mine(chainstate.FinalDepth)
				w.Settle()
			}

			w.StopForever()

			if got := w.economy.received(market.Script("small")); got < 4500 {
				t.Errorf("the miner with 5,000 sat received %v, want at least 4,500", got)
			}
		})
	}
}

// TestMembersReturnAfterFallbacksAndAnExit checks that members who were offline until all time locks expired read the
// chain before signing, don't pause needlessly, and accept a new deposit from the member that exited.
func TestMembersReturnAfterFallbacksAndAnExit(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{Bonds: true, Pool: true})
	faulty := w.Nodes[0]
	miner := w.MineReward()
	w.Corrupt(faulty, Exit)
	w.Settle()

	w.StopAll(0)
	if w.economy.received(miner) == 0 {
		t.Fatal("no fallback payout was executed")
	}
	if w.economy.escrow.hasBond(faulty) {
		t.Fatal("the faulty member didn't exit")
	}

	wantPaid(t, w, w.Pay(1, BTC))
	w.Settle()
	w.Until("the faulty member has a new bond", Hour, func() bool { return w.economy.escrow.hasBond(faulty) })
}

// TestTotalStopOnlyExcusesEarlierRewards checks that the world enforces I9 for a reward that's mined after a total
// stop, but not for the fallback payouts from the stop, even if a reorg moves them to later blocks.
func TestTotalStopOnlyExcusesEarlierRewards(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{Pool: true})
	w.MineReward()
	w.Settle()
	w.StopAll(0)
	w.Reorg(chainstate.FinalDepth - 1)
	w.Mine(10)
	w.MineReward()
	w.Settle()

	got := failureOf(w, func() { w.Mine(lockTime + 1) }) // too fast for the members to renew anything

	want := fmt.Sprint("I9: the fallback payout for ", w.economy.pool.rewards[1].outpoint)
	if !strings.Contains(got, want) {
		t.Errorf("the run ended with %q, want %q", got, want)
	}
}

// TestWorstPinIsOutbidAndFeesStopAtTheCeiling checks that a payment confirms within 16 blocks even though fees have
// doubled and a payee attaches the largest pin, and that its fee stays bounded while it isn't being mined.
func TestWorstPinIsOutbidAndFeesStopAtTheCeiling(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{})
	faulty := w.Nodes[0]
	w.Corrupt(faulty, Pin)

	payout := w.Pay(1, BTC)
	untilAttempts(w, 1)
	w.SetFeeRate(bitcoin.PerVByte(4))
	blocks := wantPaid(t, w, payout)
	if blocks < 6 || blocks > confirmationLimit {
		t.Errorf("the payout took %d blocks, want a pin that holds for 6 to %d", blocks, confirmationLimit)
	}
	if faulty.agent.pins == 0 {
		t.Error("the mempool didn't accept any pins, so the attack never happened")
	}

	w.Jam(16, bitcoin.PerVByte(20))
	w.Pay(80, BTC/100)
	isAtLimit := func() bool { return w.Nodes[1].waitsFor(wallet.WaitAtLimit) }
	w.Until("the fee is at its ceiling", 15*blockInterval, isAtLimit)
	w.Settle()
}

// TestPinnedPaymentsConfirmInASpikingMarket reports how long payments wait while a payee pins each attempt, the market
// spikes, and a member misreports fees. The world checks the deadline of 16 fair blocks; the figure counts all blocks.
func TestPinnedPaymentsConfirmInASpikingMarket(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4, Seed: *start}, Funds{SpikeInterval: 50})
	faulty := w.Nodes[0]
	w.Corrupt(faulty, Pin, MisreportFees)
	count := 4
	if level.AtLeast(level.Long) {
		count = 200
	}

	for i := range count {
		if !level.AtLeast(level.Long) && i%4 == 0 {
			w.Jam(2, bitcoin.PerVByte(15))
		}
		wantPaid(t, w, w.Pay(2, BTC/100))
	}

	waits := slices.Sorted(slices.Values(w.ConfirmationWaits()))
	t.Logf("%d payments, %d pins; blocks until confirmed: median %d, 99th percentile %d, worst %d",
		len(waits), faulty.agent.pins, waits[len(waits)/2], waits[len(waits)*99/100], slices.Max(waits))
	if faulty.agent.pins == 0 {
		t.Error("the mempool didn't accept any pins, so the attack never happened")
	}
}

// TestFaultyAndLaggingBitcoinNodesMoveNoFunds checks that one member's Bitcoin node can't trick the federation into
// accepting a deposit, and that blocks reaching nodes at different times don't hold anything up.
func TestFaultyAndLaggingBitcoinNodesMoveNoFunds(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{Propagation: Range{0, 20 * Second}})
	w.Mislead(w.Nodes[0], Hour)
	w.SendDust(50)

	payout := w.Pay(1, BTC)
	if blocks := wantPaid(t, w, payout); blocks > 3 {
		t.Errorf("the payout took %d blocks, want at most 3", blocks)
	}
	if misled := w.Nodes[0]; !misled.waitsFor(chainstate.WaitFork, chainstate.WaitBehind) {
		t.Errorf("%s; want a wait for its Bitcoin node", misled.describe())
	}
	w.Settle()
}

// TestThreeVotesCloseAFederation checks rules bonds-14 and pool-8: a federation with bonds and a pool can pay out its
// funds and close.
func TestThreeVotesCloseAFederation(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{Bonds: true, Pool: true})
	w.PayRest()
	w.Close()
}

// TestOperatorsCancelAPayoutThatHoldsUpClosing accepts a payout after the treasury has been emptied. The bonds aren't
// refunded while it's queued (bonds-14).
func TestOperatorsCancelAPayoutThatHoldsUpClosing(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4}, Funds{Bonds: true})
	w.PayRest()
	late := w.economy.clients.newPayout(1, BTC/100, everybody)
	late.submit()
	w.Until("the payout is queued", Hour, func() bool { return late.State == treasury.Queued })

	w.Close()

	if late.State != treasury.Canceled {
		t.Errorf("the late payout is %v, want it canceled", late.State)
	}
}

// TestClosingWaitsForWhatARestPayoutLeaves checks rules treasury-3 and bonds-14 with more small UTXOs than fit in one
// payment. They're under a thousandth of the funds, but together enough to keep the federation from closing.
func TestClosingWaitsForWhatARestPayoutLeaves(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4}, Funds{Bonds: true})
	for range 190 {
		w.Deposit(w.Address(), 5000)
	}
	w.Mine(chainstate.FinalDepth)

	w.PayRest()
	if left := wiring.Of(w.Nodes[0].Core).Treasury.Remaining(); left < bond.MinAmount {
		t.Fatalf("the rest payout left %v, want at least %v", left, bond.MinAmount)
	}
	w.Close()
}
