package chainstate

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/recording"
)

// TestScriptWatchedInTheMiddleOfABatchIsSeenInTheNextBlock checks rule chain-3: a batch ends at the block that changes
// what is watched.
func TestScriptWatchedInTheMiddleOfABatchIsSeenInTheNextBlock(t *testing.T) {
	recording.Discard(t) // The observer is scripted.
	c := newCluster(t)
	c.ledger.onConnected = func(b *Block) {
		switch b.Height {
		case 10:
			c.Module.WatchScript(Watch{Script: foreignScript(1), Owner: owner})
		case 20:
			c.Module.WatchBranch(owner, bitcoin.Receive, testGapLimit+1)
		case 30:
			c.Module.UnwatchScript(foreignScript(1))
		}
	}
	chain := c.chain
	for range 64 {
		chain = chain.mine(payTx(wire.NewTxOut(1000, foreignScript(1)), c.to(testGapLimit, 1_000_000)))
	}
	c.show(chain)
	c.wantTip(chain)
	c.wantBalance(20*1000 + 44*1_000_000)
}

// TestOldKeyKeepsItsRangeAndANewKeyGetsTheCurrentRange checks rule chain-3: addresses don't expire.
func TestOldKeyKeepsItsRangeAndANewKeyGetsTheCurrentRange(t *testing.T) {
	c := newCluster(t)
	c.WatchBranch(owner, bitcoin.Receive, 7)
	c.WatchBranch(owner, bitcoin.Receive, 2)
	oldInRange, oldBeyond := c.to(6, 1000), c.to(7, 2000)
	c.keys.add()
	c.settle()
	c.mine(payTx(c.to(6, 4000)))
	c.WatchBranch(owner, bitcoin.Receive, 8)
	c.mine(payTx(oldInRange, oldBeyond, c.to(7, 8000), c.to(8, 16_000)))
	c.wantBalance(1000 + 4000 + 8000)
	if got := c.Watched(bitcoin.Receive); got != 8 || len(c.TreasuryKeys()) != 2 {
		t.Errorf("%d addresses of %d keys are watched, want 8 of 2", got, len(c.TreasuryKeys()))
	}
}

// TestModuleCannotTakeOverTheScriptOfAnother checks rule chain-3. A module may watch a script chosen by a faulty
// member, such as a refund address.
func TestModuleCannotTakeOverTheScriptOfAnother(t *testing.T) {
	c := newCluster(t)
	c.WatchScript(Watch{Script: foreignScript(1), Owner: owner})
	c.WatchScript(Watch{Script: foreignScript(1), Owner: "bonds"})
	c.WatchScript(Watch{Script: c.to(0, 0).PkScript, Owner: "bonds"})
	c.mine(payTx(c.to(0, 1000), wire.NewTxOut(2000, foreignScript(1))))
	c.wantBalance(3000)
}

func TestWatchingAnAddressTwiceDoesNotInvalidateVotes(t *testing.T) {
	c := newCluster(t)
	before := c.Snapshot()
	c.WatchScript(Watch{Script: c.to(0, 0).PkScript, Owner: owner, Key: c.TreasuryKeys()[0]})
	c.WatchBranch(owner, bitcoin.Receive, testGapLimit)
	c.UnwatchScript(foreignScript(1))
	c.endEntry()
	if !slices.Equal(c.Snapshot(), before) {
		t.Error("redundant calls changed the state")
	}
}

// TestRetiredKeyIsStillWatched checks rule chain-10: nothing is dropped from the state, and a payment raises an alert.
func TestRetiredKeyIsStillWatched(t *testing.T) {
	c := newCluster(t)
	old := c.TreasuryKeys()[0]
	address := c.to(0, 400)
	c.WatchScript(Watch{Script: foreignScript(1), Owner: owner, Key: old})
	c.keys.add()
	c.mine(payTx(address))

	c.keys.live[0].Retired = true
	c.mine(payTx(address, wire.NewTxOut(5000, foreignScript(1)), c.to(0, 70_000)))
	c.wantBalance(75_800)
	if got := eventsOf[RetiredKeyPaid](c); len(got) != 1 || got[0].Total != 5400 || got[0].Largest.Value != 5000 {
		t.Errorf("alerts = %+v, want one for the two payments after the retirement", got)
	}
	if !c.restored().IsRetired(old) {
		t.Error("the retirement was lost in a snapshot")
	}

	c.mine(payTx(address))
	later := c.restored()
	if waits := later.retiredWaits(); len(waits) != 1 || later.retiredPayment.value != 5000 {
		t.Errorf("waits = %v, want one for the largest payment", waits)
	}

	later.maxHeight += blocksPerWeek
	if later.retiredWaits() != nil {
		t.Error("the wait lasted more than a week")
	}

	c.show(genesis.mineEmpty(5))
	c.wantBalance(0)
}
