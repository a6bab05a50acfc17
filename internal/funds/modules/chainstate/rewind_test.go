package chainstate

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"
)

// TestRewindUndoesBlocksAsTheyWereConnected checks rule chain-11: observers get the same blocks again, newest first.
func TestRewindUndoesBlocksAsTheyWereConnected(t *testing.T) {
	c := newCluster(t)
	kept := payTx(c.to(0, 90_000), c.to(1, 5000))
	c.mine(kept)
	fork := c.chain
	txs := []*wire.MsgTx{coinbase(c.to(2, 7000)), spendTx([]wire.OutPoint{outPoint(kept, 0)}, c.to(0, 80_000))}
	for range 8 {
		txs = append(txs, spendTx([]wire.OutPoint{outPoint(txs[len(txs)-1], 0)}, c.to(3, 70_000), c.to(4, 400)))
	}
	c.show(fork.mine(txs...).mine().mine(spendTx([]wire.OutPoint{outPoint(txs[9], 1), outPoint(kept, 1)})))
	want := slices.Clone(c.ledger.connected[1:])
	slices.Reverse(want)

	c.show(fork.mine(payTx(c.to(0, 600))))
	c.wantTip(c.chain)
	c.wantBalance(95_600)
	if !reflect.DeepEqual(c.ledger.disconnected, want) {
		t.Errorf("the disconnected blocks differ from those that were connected")
	}
	if got := eventsOf[Rewound](c); !slices.Equal(got, []Rewound{{From: 4, Height: 1, Hash: fork[1].hash}}) {
		t.Errorf("events = %+v, want one rewind from block 4 to block 1", got)
	}
	if c.MaxHeight() != 4 || c.Depth(4) != 0 {
		t.Errorf("MaxHeight = %d and Depth(4) = %d, want 4 and 0", c.MaxHeight(), c.Depth(4))
	}
	c.show(c.chain.mineEmpty(FinalDepth + 5))
	c.mine()
	c.wantBalance(95_600) // the undone spends don't become final
}

// TestDoubleSpentDepositLeavesAfterAReorganizationOf99Blocks checks rule chain-11.
func TestDoubleSpentDepositLeavesAfterAReorganizationOf99Blocks(t *testing.T) {
	c := newCluster(t)
	old := payTx(c.to(0, 3000))
	fork := c.chain.mine(old).mineEmpty(20)
	c.show(fork.mine(payTx(c.to(0, 50_000)), spendTx([]wire.OutPoint{outPoint(old, 0)})).mineEmpty(97))
	c.mine()
	c.wantBalance(50_000)
	c.show(fork.mineEmpty(100))
	c.wantTip(c.chain)
	c.wantBalance(3000)
}

// TestReorganizationOf100BlocksIsAVisibleWait checks rule chain-11: the state keeps its final blocks, and members stop
// spending.
func TestReorganizationOf100BlocksIsAVisibleWait(t *testing.T) {
	c := newCluster(t)
	fork := c.chain.mineEmpty(5)
	original := fork.mineEmpty(100)
	c.show(original)
	c.show(fork.mineEmpty(101))
	c.wantTip(original)
	c.wantWait(c.members[0], WaitDeepFork)
	if c.members[0].Ready() == nil {
		t.Error("a member is ready to spend on a chain that its node has left")
	}
	c.show(original.mineEmpty(2))
	c.wantTip(c.chain)
}

// TestFinalBlocksStayFinalAfterARewind checks rule chain-11: finality is measured from the state's highest tip so far.
func TestFinalBlocksStayFinalAfterARewind(t *testing.T) {
	c := newCluster(t)
	original := c.chain.mineEmpty(110)
	c.show(original)
	shorter := original[:61].mine()
	c.show(shorter)
	c.show(original[:11].mineEmpty(120))
	c.wantTip(shorter)
	c.wantWait(c.members[0], WaitDeepFork)
}

// TestMemberDoesNotSpendWithoutTheFinalBlock checks rules chain-6 and chain-11. If a node's chain ends below the latest
// final block, the member can't tell whether it's behind or has dropped that block.
func TestMemberDoesNotSpendWithoutTheFinalBlock(t *testing.T) {
	c := newCluster(t)
	original := c.chain.mineEmpty(110)
	c.show(original)
	final := c.headers[0].height
	tests := []struct {
		name       string
		node       fakeChain
		wantReady  error
		wantOutage Outage
	}{
		{"ends at the final block", original[:final+1], nil, NodeBehind},
		{"ends just below it", original[:final], ErrNotReady, NodeUnusable},
		{"was reset", genesis.mineEmpty(2), ErrNotReady, NodeUnusable},
		{"has caught up", original, nil, NoOutage},
	}

	m := c.members[0]
	for _, tt := range tests {
		c.showEach(tt.node)

		if err := m.Ready(); !errors.Is(err, tt.wantReady) {
			t.Errorf("with a chain that %s: Ready = %v, want %v", tt.name, err, tt.wantReady)
		}
		if got := m.outage(); got != tt.wantOutage {
			t.Errorf("with a chain that %s: outage = %v, want %v", tt.name, got, tt.wantOutage)
		}
	}
}

// TestStateWaitsWhileNodesAreSplit checks rule chain-11.
func TestStateWaitsWhileNodesAreSplit(t *testing.T) {
	c := newCluster(t)
	c.mine()
	extension := c.chain.mine()
	fork := genesis.mineEmpty(2)

	c.showEach(extension, extension, fork, fork)

	c.wantTip(c.chain)
	c.wantWait(c.members[0], WaitBehind)
	c.wantWait(c.members[2], WaitFork)

	c.showEach(extension, fork, fork, fork)
	c.wantTip(fork)
}

func TestNodesOnDifferentForksRewindToTheHighestFork(t *testing.T) {
	c := newCluster(t)
	c.show(c.chain.mineEmpty(6))
	c.showEach(c.chain[:2].mineEmpty(6), c.chain[:3].mineEmpty(5), c.chain[:4].mineEmpty(4), c.chain)
	c.wantTip(c.chain[:4])
}

func TestLaggingAndSyncingNodesDoNotRewindTheState(t *testing.T) {
	c := newCluster(t)
	c.show(c.chain.mineEmpty(6))
	c.showEach(genesis, genesis, c.chain[:3], c.chain[:3])
	c.wantTip(c.chain)
	for _, m := range c.members {
		m.isSyncing = true
	}
	other := genesis.mineEmpty(2)
	c.showEach(other, other, other, other)
	c.wantTip(c.chain)
}

func TestMemberTakesBackItsVoteForABlockThatItsNodeHasReplaced(t *testing.T) {
	c := newCluster(t)
	stale := c.chain.mine(payTx(c.to(0, 1000)))
	c.showEach(stale, stale)
	c.show(genesis.mine(payTx(c.to(0, 2000))))
	c.wantTip(c.chain)
	c.wantBalance(2000)
}
