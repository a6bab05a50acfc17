package poolstate_test

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
)

// restartWithCorrections restarts a member as its driver would, which stores the operator's votes.
func (w *world) restartWithCorrections(index int) {
	stored := poolstate.EncodeCorrections(w.Members[index].App.reactor.Corrections())
	w.sites[index].corrections = must.Get(poolstate.DecodeCorrections(stored))
	w.Members[index].Restart()
	w.sync()
}

// loseCorrections restarts a member without the operator's votes, which backups omit.
func (w *world) loseCorrections(index int) {
	w.sites[index].corrections = nil
	w.Members[index].Restart()
	w.sync()
}

// TestDisputeHoldsTheVoteOnItsPayday checks rule pool-6. Member 3 is paused, so the payday needs member 0's vote.
func TestDisputeHoldsTheVoteOnItsPayday(t *testing.T) {
	right := weights{"alice": 1e8}.table()
	cases := map[string]func(w *world, reward wire.OutPoint){
		"before the proposal": func(w *world, reward wire.OutPoint) {
			w.correct(reward, right, 0)
			w.skip(99)
		},
		"a vote to remove the table": func(w *world, reward wire.OutPoint) {
			w.correct(reward, nil, 0)
			w.skip(99)
		},
		"after voting yes": func(w *world, reward wire.OutPoint) {
			w.pause(2)
			w.skip(99)
			w.correct(reward, right, 0)
			w.Members[2].Resume()
		},
		"after the operator approved": func(w *world, reward wire.OutPoint) {
			w.pause(2)
			w.skip(99)
			w.Members[0].Cosponsor(w.SystemProposals(poolstate.Name)[0])
			w.correct(reward, right, 0)
			w.Members[2].Resume()
		},
		"after an override": func(w *world, reward wire.OutPoint) {
			w.correct(reward, right, 0)
			w.pause(2)
			w.skip(99)
			w.Members[0].Vote(w.SystemProposals(poolstate.Name)[0], true)
			w.sync()
			w.Members[2].Resume()
		},
		"after a reorg": func(w *world, reward wire.OutPoint) {
			w.correct(reward, right, 0)
			w.skip(99)
			w.mine(1)
			w.reorg(3)
			w.mine(4)
		},
		"after a restart": func(w *world, reward wire.OutPoint) {
			w.correct(reward, right, 0)
			w.restartWithCorrections(0)
			w.skip(99)
			w.restartWithCorrections(0)
		},
		"after a restore": func(w *world, reward wire.OutPoint) {
			w.correct(reward, right, 0)
			w.loseCorrections(0)
			w.skip(99)
		},
		"a vote to remove the table, after a restore": func(w *world, reward wire.OutPoint) {
			w.correct(reward, nil, 0)
			w.skip(99)
			w.loseCorrections(0)
		},
		"after a restore, a restart, a reorg and an override": func(w *world, reward wire.OutPoint) {
			w.correct(reward, right, 0)
			w.loseCorrections(0)
			w.restartWithCorrections(0)
			w.pause(2)
			w.skip(99)
			w.mine(1)
			w.reorg(3)
			w.mine(4)
			w.Members[0].Vote(w.SystemProposals(poolstate.Name)[0], true)
			w.sync()
			w.Members[2].Resume()
		},
		"on the next day's proposal": func(w *world, reward wire.OutPoint) {
			w.correct(reward, right, 0)
			w.skip(99)
			w.skip(int(testParams.PaydayEvery))
		},
	}
	for name, dispute := range cases {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, setup{})
			reward := w.reward(btc, weights{"mallory": 1})
			w.pause(3)

			dispute(w, reward)
			w.sync()

			w.wantState(reward, pool.Provisional)
			for i := range w.Members {
				w.wantWait(i, poolstate.WaitCorrection)
			}
			payday, _ := w.pool().ProposedPayday()
			if wait, _ := w.Members[0].App.policy.Wait(payday.Proposal); wait.Reason != poolstate.WaitCorrection {
				t.Errorf("member 0's vote is waiting for %+v, want the correction", wait)
			}

			w.Members[0].App.reactor.WithdrawCorrection(reward)
			w.mine(1)
			w.wantState(reward, pool.Carry)
		})
	}
}

// TestWithdrawnDisputeStaysWithdrawn checks rule pool-6.
func TestWithdrawnDisputeStaysWithdrawn(t *testing.T) {
	restarts := map[string]func(*world, int){
		"restart": (*world).restartWithCorrections,
		"restore": (*world).loseCorrections,
	}
	for name, restart := range restarts {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, setup{})
			reward := w.reward(btc, weights{"alice": 1})
			w.pause(3)
			w.correct(reward, weights{"bob": 1e8}.table(), 0)
			restart(w, 0)

			w.Members[0].App.reactor.WithdrawCorrection(reward)
			w.mine(1)
			restart(w, 0)
			w.skip(98)

			w.wantState(reward, pool.Carry)
		})
	}
}

// TestLostTableCanBeSuppliedAgain checks rule pool-6. Member 3 never supplies the table, so member 0's vote is needed.
func TestLostTableCanBeSuppliedAgain(t *testing.T) {
	w := newWorld(t, setup{})
	reward := w.reward(btc, weights{"mallory": 1})
	right := weights{"alice": 1e8}.table()
	w.correct(reward, right, 0)
	w.loseCorrections(0)
	w.correct(reward, right, 1, 2)

	for i, m := range w.Members {
		if err := m.App.reactor.Problem(reward, m.ID); (err != nil) != (i == 0) {
			t.Errorf("member %d has the problem %v, want one on member 0 only", i, err)
		}
	}

	w.correct(reward, right, 0)
	w.wantBalance("alice", poolstate.Balance{Provisional: btc})
}

// TestHeldPaydayPaysTheCorrectedTable checks rule pool-6 for a dispute that outlasts a renewal of the reward.
func TestHeldPaydayPaysTheCorrectedTable(t *testing.T) {
	w := newWorld(t, setup{})
	reward := w.reward(btc, weights{"mallory": 1})
	right := weights{"alice": 1e8}.table()
	w.correct(reward, right, 0, 1)
	w.skip(int(testParams.RenewAfter))
	w.mine(2)
	w.skip(int(testParams.PaydayEvery))
	if w.pool().UTXOs()[0].OutPoint == reward || len(w.pool().ProposedRewards()) != 1 {
		t.Fatalf("UTXOs = %+v, want a renewal in a proposed payday", w.pool().UTXOs())
	}

	w.correct(reward, right, 2)
	w.skip(int(testParams.PaydayEvery))
	w.mine(3)

	w.wantUnpaid("mallory")
	w.wantPaid("alice", btc, 1)
}

// TestDisputeDoesNotHoldOtherPaydays checks rule pool-6.
func TestDisputeDoesNotHoldOtherPaydays(t *testing.T) {
	w := newWorld(t, setup{})
	mature := w.reward(btc, weights{"alice": 1})
	immature := w.reward(btc, weights{"mallory": 1})

	w.correct(immature, weights{"bob": 1e8}.table(), 0, 1)
	w.skip(98)

	w.wantState(mature, pool.Carry)
}

// TestRestoredCorrectionIsDecidedAndThenForgotten checks rule pool-6.
func TestRestoredCorrectionIsDecidedAndThenForgotten(t *testing.T) {
	w := newWorld(t, setup{})
	reward := w.reward(btc, weights{"mallory": 1})
	right := weights{"alice": 1e8}.table()
	w.correct(reward, right, 0, 1)
	w.restartWithCorrections(0)

	w.correct(reward, right, 2)
	w.wantBalance("alice", poolstate.Balance{Provisional: btc})

	w.Members[0].Restart() // with the vote that it stored before the decision
	w.sync()
	if votes := w.Members[0].App.reactor.Corrections(); len(votes) > 0 {
		t.Errorf("member 0 still has the votes %v, want none", votes)
	}
}

func TestDamagedCorrectionsAreRefused(t *testing.T) {
	w := newWorld(t, setup{})
	w.correct(w.reward(btc, weights{"mallory": 1}), weights{"alice": 1e8}.table(), 0)
	stored := poolstate.EncodeCorrections(w.Members[0].App.reactor.Corrections())

	for i := range stored {
		flipped := slices.Clone(stored)
		flipped[i] ^= 1
		if _, err := poolstate.DecodeCorrections(flipped); err == nil {
			t.Errorf("a change to byte %d was accepted", i)
		}
		if _, err := poolstate.DecodeCorrections(stored[:i]); err == nil {
			t.Errorf("the first %d bytes were accepted", i)
		}
	}
}

// TestDisputeOfAnyRewardHoldsThePayday checks rule pool-6 with a payday that has several rewards.
func TestDisputeOfAnyRewardHoldsThePayday(t *testing.T) {
	for disputed := range 2 {
		w := newWorld(t, setup{})
		rewards := []wire.OutPoint{w.reward(btc, weights{"mallory": 1}), w.reward(btc, weights{"mallory": 1})}
		w.pause(3)

		w.correct(rewards[disputed], weights{"alice": 1e8}.table(), 0)
		w.skip(100)

		if got := w.pool().ProposedRewards(); len(got) != len(rewards) {
			t.Errorf("with reward %d disputed, the open payday has the rewards %v, want both", disputed, got)
		}
	}
}
