package chain

import (
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/keys"
)

// TestScriptWatchedInTheMiddleOfABatchIsSeenInTheNextBlock checks rule C3: a batch ends at the block that changes what
// is watched.
func TestScriptWatchedInTheMiddleOfABatchIsSeenInTheNextBlock(t *testing.T) {
	c := newCluster(t)
	c.ledger.onConnected = func(b *Block) {
		switch b.Height {
		case 10:
			c.WatchScript(Watch{Script: foreignScript(1), Owner: owner})
		case 20:
			c.WatchBranch(owner, bitcoin.Receive, testMargin+1)
		case 30:
			c.UnwatchScript(foreignScript(1))
		}
	}
	chain := c.chain
	for range 64 {
		chain = chain.mine(payTx(wire.NewTxOut(1000, foreignScript(1)), c.to(testMargin, 1_000_000)))
	}
	c.show(chain)
	c.wantTip(chain)
	c.wantBalance(20*1000 + 44*1_000_000)
}

// TestOldKeyKeepsItsRangeAndANewKeyGetsTheCurrentRange checks rule C3: no address expires.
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

// TestModuleCannotTakeOverTheScriptOfAnother checks rule C3. A module may watch a script that a faulty member has
// named, such as a refund address.
func TestModuleCannotTakeOverTheScriptOfAnother(t *testing.T) {
	c := newCluster(t)
	c.WatchScript(Watch{Script: foreignScript(1), Owner: owner})
	c.WatchScript(Watch{Script: foreignScript(1), Owner: "bonds"})
	c.WatchScript(Watch{Script: c.to(0, 0).PkScript, Owner: "bonds"})
	c.mine(payTx(c.to(0, 1000), wire.NewTxOut(2000, foreignScript(1))))
	c.wantBalance(3000)
}

func TestWatchingAWatchedAddressVoidsNoVote(t *testing.T) {
	c := newCluster(t)
	before := c.Snapshot()
	c.WatchScript(Watch{Script: c.to(0, 0).PkScript, Owner: owner, Key: c.TreasuryKeys()[0]})
	c.WatchBranch(owner, bitcoin.Receive, testMargin)
	c.UnwatchScript(foreignScript(1))
	c.endEntry()
	if !slices.Equal(c.Snapshot(), before) {
		t.Error("calls that add nothing have changed the state")
	}
}

// TestKeyWithAUTXOWorthSweepingCannotBeRetired checks rule C10.
func TestKeyWithAUTXOWorthSweepingCannotBeRetired(t *testing.T) {
	c := newCluster(t)
	old, user := c.keys.live[0], c.keys.users[0]
	const worthSweeping = 10 * 115 // at 2 sat/vB
	payment := payTx(c.to(0, worthSweeping-20), c.to(1, worthSweeping+20))
	c.mine(payment)
	if err := user.InUse(c.keys.add()); err != nil {
		t.Errorf("InUse of a key without UTXOs = %v", err)
	}
	if err := user.InUse(keys.Key{Kind: keys.Signer, Public: make([]byte, 32)}); err != nil {
		t.Errorf("InUse of a signer key = %v", err)
	}
	if err := user.InUse(old); err == nil || !strings.Contains(err.Error(), outPoint(payment, 1).String()) {
		t.Errorf("InUse = %v, want an error that names the larger output", err)
	}
	c.show(c.chain.mine(spendTx([]wire.OutPoint{outPoint(payment, 1)})).mineEmpty(FinalDepth - 2))
	if user.InUse(old) == nil {
		t.Error("the key can be retired while a reorganisation can undo the sweep")
	}
	if c.mine(); user.InUse(old) != nil {
		t.Errorf("after a final sweep: InUse = %v", user.InUse(old))
	}
}

// TestRetiredKeyIsForgotten checks rule C10: its addresses, scripts, imports and outputs leave the state.
func TestRetiredKeyIsForgotten(t *testing.T) {
	c := newCluster(t)
	old, address := c.TreasuryKeys()[0], c.to(0, 400)
	watch := Watch{Script: foreignScript(1), Owner: owner, Key: old}
	c.WatchScript(watch)
	c.mine(payTx(address))
	c.keys.add()
	c.mine()
	c.mine(payTx(c.to(0, 7000)))
	c.RequestImport(watch, wire.OutPoint{})
	c.keys.live = c.keys.live[1:]
	c.settle()
	c.mine(payTx(address, wire.NewTxOut(5000, watch.Script)))
	c.wantBalance(7000)
	if _, ok := c.Key(old); ok || len(c.imports) > 0 {
		t.Error("the state still has the key or its import")
	}
	c.show(genesis.mineEmpty(5))
	c.wantBalance(0)
}
