package poolstate_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/refusal"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestRewardIsPaidInTwoSteps checks rules pool-10 and pool-20: a balance is provisional, in flight and then paid. The
// public files count it as credited until the fan-out confirms, and each wait has a reason.
func TestRewardIsPaidInTwoSteps(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 74_999, "bob": 25_000, "tiny": 1})
	w.wantBalance("bob", poolstate.Balance{Provisional: btc / 4})
	w.wantWait(0, poolstate.WaitImmature)

	w.skip(99)
	w.wantBalance("bob", poolstate.Balance{InFlight: btc / 4})
	if report := w.check(0, "bob"); report.Credited != btc/4 || report.InFlight != 0 {
		t.Fatalf("before the fan-out bob's check shows %+v, want his funds credited", report)
	}
	w.wantBalance("tiny", poolstate.Balance{Credited: 1000})
	cancel := wallet.CancelProposal(w.payments()[0].ID)
	w.mine(1)
	err := w.Members[0].Check(wallet.Name, module.Proposal, cancel)
	refusal.Check(t, refusal.Table{{"canceling a fan-out in a block", err, "too late: payment"}})
	w.wantUnpaid("bob")
	w.wantBalance("bob", poolstate.Balance{InFlight: w.check(0, "bob").InFlight})
	if report := w.check(0, "bob"); report.InFlight < btc/4-1000 || report.Uncovered != 0 {
		t.Fatalf("after the fan-out bob's check shows %+v, want his funds in flight and covered by a fallback payout",
			report)
	}

	w.mine(1)
	w.wantPaid("alice", 74_999_000, 1)
	w.wantPaid("bob", btc/4, 1)
	w.wantBalance("bob", poolstate.Balance{})
	w.wantBalance("tiny", poolstate.Balance{Credited: 1000})
	if utxos := w.pool().UTXOs(); len(utxos) != 1 || utxos[0].State != pool.Carry || utxos[0].Value != 1000 {
		t.Fatalf("UTXOs = %+v, want a carry of 1000 sat that has paid no fee", utxos)
	}
	w.wantExactAccounts()
	w.wantWait(0, poolstate.WaitPayday)
}

// TestOnlyTheStateProposesPaydays checks rule pool-8: a member can't propose a payday, not even by copying the
// module's, so nobody can choose its inputs.
func TestOnlyTheStateProposesPaydays(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	w.pause(0, 1)
	w.skip(99)
	body := w.SystemProposals(poolstate.Name)[0].Body
	if proposal := w.Decide(poolstate.Name, body); !errors.Is(proposal.Err, poolstate.ErrStale) {
		t.Errorf("a member's copy of the system proposal gave %v, want ErrStale", proposal.Err)
	}
	if err := w.Observe(poolstate.Name, body); !errors.Is(err, poolstate.ErrMalformed) {
		t.Errorf("the proposal as an observation gave %v, want ErrMalformed", err)
	}
	proposal := w.SystemProposals(poolstate.Name)[0]
	check := func(id module.ProposalID) error {
		motion := module.Motion{Kind: module.Proposal, ID: id, Body: body}
		return w.pool().Check(w.Members[0].Local(poolstate.Name), motion)
	}
	refusal.Check(t, refusal.Table{{"another proposal", check(proposal.ID + 1), "only the module can propose"}})
	w.Rotate()
	w.MustDecide(keys.Name, keys.RetireProposal(keys.TreasuryPrefix+"1"))
	refusal.Check(t, refusal.Table{{"a proposal at a retired key", check(proposal.ID), "only the module can propose"}})
}

// TestCorrectionOfAnyInputWithdrawsTheProposal checks rule pool-8.
func TestCorrectionOfAnyInputWithdrawsTheProposal(t *testing.T) {
	w := newWorld(t, setup{founders: 2, unchecked: true})
	var rewards []wire.OutPoint
	for range 3 {
		rewards = append(rewards, w.reward(btc, weights{"thief": 1}))
	}
	w.pause(0, 1)
	w.skip(99)
	w.skip(int(testParams.PaydayEvery)) // the next proposal has all rewards

	// A corrected reward leaves the proposal, so in ascending order each would be the first input.
	for i, reward := range slices.Backward(rewards) {
		before := count[poolstate.PaydayVoided](w)
		w.correct(reward, weights{"alice": uint64(btc)}.table(), 0, 1)
		if count[poolstate.PaydayVoided](w) == before {
			t.Fatalf("the correction of reward %d didn't withdraw the proposal", i)
		}
	}
}

// TestAtMostOnePaydayIsDecidedADay checks rule pool-8: later rewards wait for the next day, which counts from the
// decision.
func TestAtMostOnePaydayIsDecidedADay(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	w.reward(btc, weights{"bob": 1})
	w.pause(0, 1)
	w.skipTo(100)
	w.skipTo(119)
	w.unpause()
	w.skipTo(138)
	if n := count[poolstate.PaydayDecided](w); n != 1 {
		t.Fatalf("%d paydays within a day of the first decision, want 1", n)
	}
	w.wantBalance("bob", poolstate.Balance{Provisional: btc})
	w.mine(3)
	w.wantPaid("bob", btc, 1)
}

// TestPaydayProposalIsReplacedAfterACorrectionOrADay checks rule pool-8.
func TestPaydayProposalIsReplacedAfterACorrectionOrADay(t *testing.T) {
	w := newWorld(t, setup{})
	op := w.reward(btc, weights{"mallory": 1})
	w.pause(0, 1)
	w.skip(99)
	first := w.SystemProposals(poolstate.Name)[0]
	w.skip(20)
	second := w.SystemProposals(poolstate.Name)[0]
	if first.IsOpen() || second == first {
		t.Fatal("the first proposal is still open after a day")
	}
	w.correct(op, weights{"alice": 1e8}.table(), 0, 1, 2)
	if second.IsOpen() {
		t.Fatal("the proposal with the wrong table is still open after the correction")
	}
	w.unpause()
	w.mine(4)
	w.wantPaid("alice", btc, 1)
	w.wantUnpaid("mallory")
}

// TestSmallBalancesWaitUntilFeesFall checks rules pool-8 and pool-20.
func TestSmallBalancesWaitUntilFeesFall(t *testing.T) {
	w := newWorld(t, setup{})
	w.market.SetFeeRate(bitcoin.PerVByte(50))
	w.reward(1_000_000, equalMiners(10))
	w.skip(99)
	w.wantWait(0, poolstate.WaitTooSmall)
	w.market.SetFeeRate(bitcoin.PerVByte(2))
	w.mine(2)
	w.skip(18)
	w.mine(2)
	w.wantPaid("miner0", 100_000, 1)
	w.wantIdle()
}

// TestPaydayPassesEachMembersLimits checks rule pool-9.
func TestPaydayPassesEachMembersLimits(t *testing.T) {
	for name, limits := range map[string]policy.Limits{"daily": {Daily: 10_000}, "payee": {Payee: 1000}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, setup{limits: limits})
			w.reward(btc, weights{"alice": 1, "bob": 1})
			w.skip(99)
			w.mine(2)
			proposed := count[poolstate.PaydayProposed](w)
			decided := count[poolstate.PaydayDecided](w)
			if proposed != 0 || decided != 0 {
				t.Fatalf("%d paydays were proposed and %d decided, want none within such a limit", proposed, decided)
			}
			w.wantWait(0, poolstate.WaitLimit)
			w.wantBalance("alice", poolstate.Balance{Provisional: btc / 2})

			for _, m := range w.Members {
				if err := m.App.policy.SetLimits(policy.Limits{Daily: 2 * btc}); err != nil {
					t.Fatal(err)
				}
			}
			w.Settle()
			w.skip(18)
			// The payday counts once: as a fan-out, and as the payment of its batch output before and in a block.
			for range 3 {
				if used := w.Members[0].App.policy.Used(); used < btc-1000 || used > btc+1000 {
					t.Fatalf("%d sat count against the daily limit, want about 1 BTC", used)
				}
				w.mine(1)
			}
			w.wantPaid("alice", btc/2, 1)
		})
	}
}

// TestValidatorSeesThePaydaysRowsAndCanRefuse checks rule pool-9.
func TestValidatorSeesThePaydaysRowsAndCanRefuse(t *testing.T) {
	w := newWorld(t, setup{hasValidator: true})
	var seen policy.Spend
	vote := policy.Refuse
	w.OnEvent = func(m *member, event module.Event) {
		if question, ok := event.(policy.Validate); ok {
			seen = question.Spend
			_ = m.Call(policy.Name, func(local module.Local) (module.Effects, error) {
				return m.App.policy.Verdict(local, question.Ticket, policy.Verdict{Vote: vote}), nil
			})
		}
	}
	w.reward(btc, weights{"alice": 1e8 - 400, "tiny": 400})
	w.skip(99)
	w.mine(2)
	if seen.Kind != policy.KindPayday || len(seen.Payees) != 1 || seen.Payees[0].Amount != btc-400 ||
		!slices.Equal(seen.Payees[0].Script, market.Script("alice")) {
		t.Fatalf("the validator saw %+v, want a payday with alice's row", seen)
	}
	w.wantUnpaid("alice")

	vote = policy.Approve
	w.skip(18)
	w.mine(2)
	w.wantWait(0, policy.WaitOperator)
	for _, m := range w.Members[:3] {
		m.Cosponsor(w.SystemProposals(poolstate.Name)[0])
	}
	w.mine(3)
	w.wantPaid("alice", btc-400, 1)
	posted := moduletest.Only[wallet.LedgerPosted](w.Events)
	last, proposal := posted[len(posted)-1].Entry, moduletest.Only[poolstate.PaydayDecided](w.Events)[0].Payday.Proposal
	if last.Kind != poolstate.KindBatch || last.Reference != fmt.Sprint("payday/", proposal) ||
		len(last.Approvers) < 3 {
		t.Fatalf("the batch output's entry in the ledger = %+v, want payday %d with its approvers", last, proposal)
	}
}

// TestPauseStopsPaydaysAndUnsignedBatches checks rule pool-9.
func TestPauseStopsPaydaysAndUnsignedBatches(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1})
	w.pause(0, 1)
	w.skip(99)
	w.mine(2)
	wait := w.wantWait(2, poolstate.WaitVotes)
	if n := count[poolstate.PaydayDecided](w); len(wait.Members) != 2 || n != 0 {
		t.Fatalf("wait = %+v after %d decisions, want the two paused members and none", wait, n)
	}
	w.unpause()
	w.sync()
	w.pause(0, 1)
	w.mine(3)
	w.wantState(w.pool().UTXOs()[0].OutPoint, pool.Batch)
	w.unpause()
	w.mine(1)
	w.wantPaid("alice", btc, 1)
}

// TestPinnedBatchHoldsUpNothingElse checks rule pool-10.
func TestPinnedBatchHoldsUpNothingElse(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, equalMiners(250))
	w.skip(99)
	w.mine(1)
	batches := w.market.Mempool()
	if len(batches) != 2 || len(batches[0].TxOut) != 125 || batches[0].Version != 3 {
		t.Fatalf("the mempool holds %d transactions, want two TRUC payments of 125 payees", len(batches))
	}

	if _, err := w.market.MineBlock(market.Template{Txs: batches[1:], IgnoreMempool: true}); err != nil {
		t.Fatal(err)
	}
	w.market.SetFeeRate(bitcoin.PerVByte(5))
	if err := w.market.Pin(wire.OutPoint{Hash: batches[0].TxHash()}, bitcoin.PerVByte(5)); err != nil {
		t.Fatal(err)
	}
	w.sync()
	if utxos := w.pool().UTXOs(); len(utxos) != 1 {
		t.Fatalf("UTXOs = %+v, want the pinned batch output alone", utxos)
	}

	w.mine(6)
	for name := range equalMiners(250) {
		w.wantPaid(name, btc/250, 1)
	}
	w.wantExactAccounts()
}

// TestFeeBumpKeepsInputsAndSmallestPayee checks rule pool-11: when fees rise, the fan-out and the batch output are
// replaced with the same confirmed inputs and the same payees, including a payee that would no longer qualify.
func TestFeeBumpKeepsInputsAndSmallestPayee(t *testing.T) {
	w := newWorld(t, setup{})
	w.market.SetFeeRate(bitcoin.PerVByte(1))
	w.reward(btc, weights{"alice": 1e8 - 4100, "small": 3100, "tiny": 1000})
	w.skip(99)
	for _, rate := range []int64{2, 10} {
		w.market.SetFeeRate(bitcoin.PerVByte(rate))
		w.mine(2)
		attempts := w.payments()[0].Attempts
		first, last := attempts[0], attempts[len(attempts)-1]
		if len(attempts) < 2 || len(last.Inputs) != 1 || !last.Spends(first.Inputs[0].OutPoint) ||
			len(last.Tx.TxOut) != len(first.Tx.TxOut) {
			t.Fatalf("at %d sat/vB the attempts are %+v, want a replacement of the same shape", rate, attempts)
		}
		w.mine(1)
	}
	w.wantPaid("alice", btc-4100, 1)
	w.wantPaid("small", 3100, 2)
	w.wantBalance("tiny", poolstate.Balance{Credited: 1000})
	w.wantExactAccounts()
}

// TestOlderFanOutWinsAfterAReorganization checks rules pool-11 and pool-17: the batch outputs of whichever attempt
// confirms are paid, each miner once, and the state forgets the rest.
func TestOlderFanOutWinsAfterAReorganization(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 3, "bob": 1})
	w.skip(99)
	older := w.market.Mempool()[0]
	w.market.SetFeeRate(bitcoin.PerVByte(10))
	w.mine(4)
	w.wantPaid("bob", btc/4, 1)

	w.reorg(2, older)
	w.wantUnpaid("bob")
	w.wantExactAccounts()
	w.mine(1)
	w.skip(101)
	w.mine(2)
	w.wantPaid("alice", 75e6, 1)
	w.wantPaid("bob", btc/4, 1)
	w.wantExactAccounts()
	w.wantIdle()
	if n := w.pool().Items(); n != 0 {
		t.Fatalf("the state still has %d items when all is paid and final", n)
	}
}

// TestRandomHistoriesKeepExactAccounts checks rules pool-6, pool-8, pool-11 and pool-17 together: under rewards, fee
// spikes, pauses, restarts, new keys, reorganizations and replaced attempts that confirm, each table adds up to its
// UTXO, each satoshi is held, paid or a fee, no account pays much in fees, paydays are a day apart, and no fallback
// payout opens.
func TestRandomHistoriesKeepExactAccounts(t *testing.T) {
	level.Need(t, level.CI)
	for seed := range level.Seeds(level.Pick(1, 1, 4)) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) { runHistory(t, seed) })
	}
}

func runHistory(t *testing.T, seed uint64) {
	poolstate.ShrinkChunks(t)
	w := newWorld(t, setup{unchecked: !level.AtLeast(level.Long)})
	random := rand.New(rand.NewPCG(seed, 1))
	miner := w.newHoard(random)
	wt := w.newWatchtower()
	var paydays []bitcoin.Height
	w.OnEvent = func(m *member, event module.Event) {
		if _, ok := event.(poolstate.PaydayDecided); ok && m.Index == 0 {
			paydays = append(paydays, m.App.chain.MaxHeight())
		}
	}

	lastReward := bitcoin.Height(0)
	// A history with few early rewards needs longer to reach enough paydays.
	for w.market.Height() < 400 || (len(paydays) < 5 && w.market.Height() < 600) {
		switch random.IntN(12) {
		case 0, 1, 2:
			ws := weights{"Typo": 1 << 14}
			for range 8 {
				ws[fmt.Sprint("miner", random.IntN(12))] = 1 << random.IntN(20)
			}
			w.reward(btc, ws)
			lastReward = w.market.Height()
		case 3:
			w.market.SetFeeRate(bitcoin.PerVByte(1 + random.Int64N(20)))
		case 4:
			w.Members[random.IntN(4)].Restart()
		case 5:
			w.pause(0, 1)
			w.mine(2)
			w.unpause()
		case 6:
			if depth := 1 + random.IntN(3); w.market.Height() >= lastReward+bitcoin.Height(depth) {
				w.reorg(depth)
			}
		case 7:
			if random.IntN(3) == 0 {
				w.Rotate()
			}
		default:
			w.skip(1 + random.IntN(15))
		}

		if len(w.payments()) > 0 && random.IntN(2) == 0 {
			w.stall()
			miner.Mine(0)
		}
		w.mine(1)
		wt.poll()
		wt.send(w.market)
		w.wantExactAccounts()
	}

	credits := pool.Join(slices.Collect(maps.Values(w.credited))...)
	for id, fees := range w.checkAccounts() {
		if credit := credits.Find(id).Amount; fees > credit/20 {
			t.Errorf("%s paid %d of %d sat in fees, want at most 5 %%", id.Text(bitcoin.Regtest), fees, credit)
		}
	}
	for i := 1; i < len(paydays); i++ {
		if paydays[i] < paydays[i-1]+bitcoin.Height(testParams.PaydayEvery) {
			t.Errorf("paydays were decided at the heights %v, want them a day apart", paydays)
		}
	}
	if len(paydays) < 5 {
		t.Errorf("%d paydays were decided, want at least 5", len(paydays))
	}
	if fallbacks := count[poolstate.FallbackConfirmed](w); fallbacks > 0 {
		t.Errorf("%d transactions of fallback payouts confirmed, want none", fallbacks)
	}
}

// TestSmallRewardsCannotStopPaydays checks rule pool-8: a miner that builds its own coinbases makes enough tiny rewards
// to fill a payday, and nobody in them is worth paying.
func TestSmallRewardsCannotStopPaydays(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, setup{unchecked: true})
	tiny := market.Output(w.script(), 1000)
	for range pool.MaxPaydayInputs/4 + 1 {
		_, block := w.mineReward(1000, tiny, tiny, tiny)
		w.setShares(block, equalMiners(100).shares())
	}
	w.reward(btc, weights{"alice": 1})
	w.skip(99)
	w.mine(2)
	w.wantPaid("alice", btc, 1)
}

// TestDustDoesNotHoldBackTheOnlyPayee checks rule pool-8.
func TestDustDoesNotHoldBackTheOnlyPayee(t *testing.T) {
	w := newWorld(t, setup{})
	w.reward(btc, weights{"alice": 1e8 - 1, "mallory": 1})
	w.skip(99)
	w.mine(2)
	w.wantPaid("alice", btc, 1)
	w.wantBalance("alice", poolstate.Balance{Credited: 329})
	w.wantExactAccounts()
}
