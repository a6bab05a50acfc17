package chainstate

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestStateTracksPaymentsAndTheirSpends checks rule chain-1: the state tracks every output to a watched script, along
// with its spend, and notifies its observers.
func TestStateTracksPaymentsAndTheirSpends(t *testing.T) {
	c := newCluster(t)
	reward := coinbase(c.to(0, 50_000))
	payment := payTx(wire.NewTxOut(7000, foreignScript(1)), c.to(3, 20_000))
	c.mine(reward, payTx(wire.NewTxOut(9000, foreignScript(1))), payment)
	spend := spendTx([]wire.OutPoint{outPoint(payment, 1)}, wire.NewTxOut(19_000, foreignScript(2)))
	c.mine(spend)

	key, _ := c.CurrentKey()
	want := Output{
		OutPoint: outPoint(payment, 1),
		Value:    20_000,
		Height:   1,
		SpentBy:  spend.TxHash(),
		SpentAt:  2,
		Watch:    Watch{Script: payment.TxOut[1].PkScript, Owner: owner, Key: key.PublicKey()},
	}
	want.Path.Index = 3
	if got, _ := c.Output(want.OutPoint); !reflect.DeepEqual(got, want) {
		t.Errorf("spent output = %+v, want %+v", got, want)
	}
	if got, _ := c.Output(outPoint(reward, 0)); !got.Coinbase || c.Depth(got.Height) != 2 {
		t.Errorf("reward = %+v, want a coinbase output that is 2 deep", got)
	}

	wantBlock := &Block{Height: 2, Hash: c.chain[2].hash, Time: 1200}
	wantBlock.Txs = []Tx{{ID: want.SpentBy, Spends: []Output{want}}}
	blocks := c.ledger.connected
	if got := blocks[0].Txs; len(got) != 2 {
		t.Errorf("the observer's first block has the transactions %+v, want two", got)
	}
	if !reflect.DeepEqual(blocks[1], wantBlock) {
		t.Errorf("the observer's second block = %+v, want %+v", blocks[1], wantBlock)
	}
	c.wantBalance(50_000)
}

// TestSpentOutputIsKeptUntilItsSpendIsFinal checks rule chain-1: the state doesn't grow with history.
func TestSpentOutputIsKeptUntilItsSpendIsFinal(t *testing.T) {
	c := newCluster(t)
	payment := payTx(c.to(0, 10_000), c.to(1, 20_000))
	c.mine(payment, spendTx([]wire.OutPoint{outPoint(payment, 0)}))
	c.show(c.chain.mineEmpty(FinalDepth - 1))
	if _, ok := c.Output(outPoint(payment, 0)); !ok {
		t.Fatal("the output was dropped in the entry where its spend became final")
	}
	size := len(c.Snapshot())
	c.mine()
	if _, ok := c.Output(outPoint(payment, 0)); ok || len(c.Snapshot()) > size {
		t.Errorf("one block later the output is tracked: %v, and the snapshot has %d bytes, want at most %d",
			ok, len(c.Snapshot()), size)
	}
	c.wantBalance(20_000)
}

// TestSpendsWithinABlockAndWithinABatchAreSeen checks rule chain-2: the filter follows the outputs that it has just
// found.
func TestSpendsWithinABlockAndWithinABatchAreSeen(t *testing.T) {
	c := newCluster(t)
	first := payTx(c.to(0, 50_000))
	second := spendTx([]wire.OutPoint{outPoint(first, 0)}, c.to(1, 40_000), c.to(2, 9000))
	third := spendTx([]wire.OutPoint{outPoint(second, 0)}, wire.NewTxOut(39_000, foreignScript(1)))
	c.show(c.chain.mine(first, second).mineEmpty(10).mine(third))
	c.wantTip(c.chain)
	c.wantBalance(9000)
	if len(c.decided) != 1 {
		t.Errorf("12 blocks took %d observations, want 1", len(c.decided))
	}
}

// TestLongChainIsReadInBatchesAndOnce checks rule chain-2: an observation covers up to 64 blocks.
func TestLongChainIsReadInBatchesAndOnce(t *testing.T) {
	c := newCluster(t)
	c.show(c.chain.mineEmpty(150))
	var heights []bitcoin.Height
	for _, event := range eventsOf[Extended](c) {
		heights = append(heights, event.Height)
	}
	if want := []bitcoin.Height{64, 128, 150}; !slices.Equal(heights, want) || c.members[0].blocksRead != 150 {
		t.Errorf("the tips were %v after %d downloads, want %v after 150", heights, c.members[0].blocksRead, want)
	}
}

// TestStateFollowsAThresholdOfNodesWithDifferentTips checks rule chain-2: members that can't agree on a batch agree on
// single blocks.
func TestStateFollowsAThresholdOfNodesWithDifferentTips(t *testing.T) {
	c := newCluster(t)
	chain := c.chain.mineEmpty(9)
	c.showEach(chain, chain[:8], chain[:6], chain[:3])
	c.wantTip(chain[:6])
	c.wantWait(c.members[0], WaitBehind)
	c.wantWait(c.members[3], WaitNodeBehind)
	if waits := c.members[2].Waits(c.members[2].env); waits != nil || !c.members[2].AtTip() || c.members[3].AtTip() {
		t.Errorf("the member at the tip waits for %v, or AtTip is wrong", waits)
	}
	c.show(chain)
	c.wantTip(chain)
}

// TestUTXOThatOneMemberSeesIsNotInTheState checks rule chain-2: a Bitcoin node that invents a payment doesn't change
// anyone's UTXO set, even its own member's, and doesn't block progress.
func TestUTXOThatOneMemberSeesIsNotInTheState(t *testing.T) {
	c := newCluster(t)
	invented := payTx(c.to(0, 12_000))
	c.members[0].tamper = func(b *wire.MsgBlock) *wire.MsgBlock {
		return &wire.MsgBlock{Header: b.Header, Transactions: append(slices.Clip(b.Transactions), invented)}
	}
	c.mine(payTx(c.to(1, 30_000)))
	c.wantTip(c.chain)
	c.wantBalance(30_000)

	c.members[0].tamper = nil
	honest := c.chain.mine().mine()
	c.showEach(c.chain.mine(invented).mineEmpty(5), honest, honest, honest)
	c.wantTip(honest)
	c.wantBalance(30_000)
}

// TestMemberDoesNotVoteForABlockThatItDidNotAskFor checks rule chain-2: a block's hash must match the requested one.
func TestMemberDoesNotVoteForABlockThatItDidNotAskFor(t *testing.T) {
	c := newCluster(t)
	m := c.members[0]
	other := c.chain.mine()
	m.tamper = func(*wire.MsgBlock) *wire.MsgBlock { return other[1].MsgBlock }

	c.showEach(c.chain.mine())

	if wait := c.wantWait(m, WaitNode); !strings.Contains(wait.Until, "a block other than") {
		t.Errorf("the member is waiting until %q, want it to report the wrong block", wait.Until)
	}
	if got := m.observations(); got != nil {
		t.Errorf("the member lists %d observations, want none", len(got))
	}
}

func TestObservationAppliesOnlyOnce(t *testing.T) {
	c := newCluster(t)
	c.mine()
	first := c.chain
	c.show(genesis.mineEmpty(2))
	c.showEach(first, first, first, first) // the state returns to an earlier tip
	c.wantTip(first)
	for i, body := range c.decided {
		if err := c.Check(c.env, asObservation(body)); !errors.Is(err, ErrStale) {
			t.Errorf("Check of decided observation %d = %v, want %v", i, err, ErrStale)
		}
	}
}

func TestBlocksBeforeTheFirstKeyAreRead(t *testing.T) {
	c := newKeylessCluster(t)
	c.show(genesis.mineEmpty(3))
	c.wantTip(c.chain)
	c.keys.add()
	c.keys.live[0].Usable = false
	c.settle()
	if _, ok := c.CurrentKey(); ok {
		t.Fatal("CurrentKey returned a key that isn't usable yet")
	}
	c.keys.live[0].Usable = true
	c.settle()
	c.mine(payTx(c.to(0, 10_000)))
	c.wantBalance(10_000)
}

// TestNewMemberIsReadyWithoutReadingABlock checks rule chain-4: the snapshot has the UTXO set.
func TestNewMemberIsReadyWithoutReadingABlock(t *testing.T) {
	c := newCluster(t)
	payment := payTx(c.to(0, 10_000))
	c.show(c.chain.mine(payment).mineEmpty(150))
	joiner := c.newMember(c.restored(), "alice")
	joiner.chain = c.chain
	joiner.work()
	if _, ok := joiner.state.Output(outPoint(payment, 0)); !ok || joiner.Ready() != nil || joiner.blocksRead > 0 {
		t.Fatalf("new member: has UTXO %v, Ready = %v, %d downloads", ok, joiner.Ready(), joiner.blocksRead)
	}

	next := c.chain.mine(spendTx([]wire.OutPoint{outPoint(payment, 0)}, c.to(1, 9000)))
	for _, m := range []*member{joiner, c.members[1]} {
		m.chain = next
		m.Wake()
	}
	got, want := joiner.observations(), c.members[1].observations()
	if len(got) != 1 || !bytes.Equal(got[0], want[0]) {
		t.Errorf("the new member votes for %x, and a founder for %x", got, want)
	}
}

// TestMemberSpendsOnlyNearItsNodesTip checks rule chain-6.
func TestMemberSpendsOnlyNearItsNodesTip(t *testing.T) {
	c := newCluster(t)
	c.show(c.chain.mineEmpty(3))
	if err := c.newMember(c.Module, "alice").Ready(); !errors.Is(err, ErrNotReady) {
		t.Errorf("before the first poll: Ready = %v, want %v", err, ErrNotReady)
	}
	m := c.members[0]
	for _, test := range []struct {
		name string
		node fakeNode
		want error
	}{
		{"at the tip", fakeNode{chain: c.chain}, nil},
		{"two blocks ahead", fakeNode{chain: c.chain.mineEmpty(2)}, nil},
		{"three blocks ahead", fakeNode{chain: c.chain.mineEmpty(3)}, ErrNotReady},
		{"one block behind", fakeNode{chain: c.chain[:3]}, nil},
		{"on a fork", fakeNode{chain: c.chain[:3].mine()}, ErrNotReady},
		{"syncing", fakeNode{chain: c.chain, isSyncing: true}, ErrNotReady},
		{"down", fakeNode{chain: c.chain, isDown: true}, ErrNotReady},
	} {
		*m.fakeNode = test.node
		c.showEach(m.chain)
		if err := m.Ready(); !errors.Is(err, test.want) {
			t.Errorf("with a node that is %s: Ready = %v, want %v", test.name, err, test.want)
		}
	}
}

// TestTroubleWithTheNodeHasAReasonAndEnds checks rule chain-12. Two members are affected, so the state can't advance
// without them.
func TestTroubleWithTheNodeHasAReasonAndEnds(t *testing.T) {
	for text, set := range map[string]func(n *fakeNode, on bool){
		"is available: connection refused": func(n *fakeNode, on bool) { n.isDown = on },
		"is ready":                         func(n *fakeNode, on bool) { n.isSyncing = on },
		"block 1: connection refused":      func(n *fakeNode, on bool) { n.lacksBlocks = on },
	} {
		c := newCluster(t)
		set(c.members[0].fakeNode, true)
		set(c.members[1].fakeNode, true)
		c.mine()
		c.wantTip(genesis)
		if wait := c.wantWait(c.members[0], WaitNode); !strings.Contains(wait.Until, text) {
			t.Errorf("the member is waiting until %q, want %q", wait.Until, text)
		}
		set(c.members[0].fakeNode, false)
		c.show(c.chain)
		c.wantTip(c.chain)
	}
}

func TestReactorPollsAtItsInterval(t *testing.T) {
	c := newCluster(t)
	m := c.members[0]
	m.Reactor = NewReactor(c.Module, ReactorConfig{Node: m.fakeNode, Poll: 700})
	m.work()

	m.chain = c.chain.mine()
	m.env.now = 699
	if _, _, deadline := m.Advance(m.env); deadline != 700 {
		t.Errorf("before the poll: deadline %d, want 700", deadline)
	}
	if got := m.observations(); got != nil {
		t.Errorf("before the poll: %d observations, want none", len(got))
	}

	m.env.now = 700
	if len(m.observations()) != 1 {
		t.Errorf("after the poll: %d observations, want the new block", len(m.observations()))
	}

	if _, _, deadline := c.members[1].Advance(m.env); deadline != protocols.Never {
		t.Errorf("a reactor that does not poll has the deadline %d", deadline)
	}
}

func TestResultOfAJobIsDroppedIfTheFilterHasChangedMeanwhile(t *testing.T) {
	c := newCluster(t)
	m := c.members[0]
	m.chain = c.chain.mine(payTx(wire.NewTxOut(5000, foreignScript(1))))
	m.Wake()
	for _, id := range []string{"poll", "scan"} {
		effects, _, _ := m.Advance(m.env)
		if id == "scan" {
			c.WatchScript(Watch{Script: foreignScript(1), Owner: owner})
		}
		m.Handle(m.env, module.JobDone{ID: id, Result: effects.Work[0].Run()})
	}
	if _, observations := m.Desired(m.env); observations != nil {
		t.Fatal("the member voted for a block that it filtered with the old scripts")
	}
	c.show(m.chain)
	c.wantBalance(5000)
}
