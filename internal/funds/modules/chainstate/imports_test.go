package chainstate

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

func (c *cluster) importOf(op wire.OutPoint, index uint32) Import {
	return Import{OutPoint: op, Key: c.TreasuryKeys()[0], Path: bitcoin.Path{Branch: bitcoin.Receive, Index: index}}
}

// decideImport decides an operator's import as proposal 7.
func (c *cluster) decideImport(imports ...Import) error {
	return c.Decide(c.env, module.Motion{Kind: module.Proposal, ID: 7, Body: ImportProposal(imports)})
}

// TestImportFindsOnlyUnspentOutputsAndReadsNoBlock checks rule chain-4: members never have to rescan.
func TestImportFindsOnlyUnspentOutputsAndReadsNoBlock(t *testing.T) {
	c := newCluster(t)
	missed := payTx(c.to(900, 10_000), c.to(901, 20_000), wire.NewTxOut(40_000, foreignScript(1)), c.to(0, 1000))
	c.show(c.chain.mine(missed).mine(spendTx([]wire.OutPoint{outPoint(missed, 1)})).mineEmpty(20))
	c.wantBalance(1000)

	read := c.members[0].blocksRead
	err := c.decideImport(c.importOf(outPoint(missed, 0), 900), c.importOf(outPoint(missed, 1), 901),
		c.importOf(outPoint(missed, 2), 902), c.importOf(outPoint(missed, 3), 0))
	if err != nil {
		t.Fatal(err)
	}
	c.WatchBranch(owner, bitcoin.Receive, 20)
	c.keys.add()
	c.settle()
	c.wantBalance(11_000)
	var want []ImportEnded
	for index, found := range []bool{true, false, false, true} {
		want = append(want, ImportEnded{OutPoint: outPoint(missed, uint32(index)), Proposal: 7, Found: found})
	}
	if got := eventsOf[ImportEnded](c); !slices.Equal(got, want) {
		t.Errorf("events = %+v, want %+v", got, want)
	}
	if again := c.members[0].blocksRead - read; again != 0 {
		t.Errorf("an import, a wider range and a new key made a member read %d blocks again", again)
	}

	c.mine(spendTx([]wire.OutPoint{outPoint(missed, 0)}, missed.TxOut[1]))
	c.wantBalance(21_000)
}

// TestSpendDuringAnImportIsNotMissed checks rule chain-4: an answer is only valid at the state's tip.
func TestSpendDuringAnImportIsNotMissed(t *testing.T) {
	c := newCluster(t)
	watch := Watch{Script: foreignScript(1), Owner: owner}
	deposit := payTx(wire.NewTxOut(10_000, watch.Script))
	c.mine(deposit)
	c.beginImport(pendingImport{watch: watch, outPoint: outPoint(deposit, 0)})
	answer := c.members[0].observations()[0]
	c.mine(spendTx([]wire.OutPoint{outPoint(deposit, 0)}))
	c.wantBalance(0)

	c.beginImport(pendingImport{watch: watch, outPoint: outPoint(deposit, 0)})
	if err := c.Check(c.env, asObservation(answer)); !errors.Is(err, ErrStale) {
		t.Errorf("Check of an answer for an earlier tip = %v, want %v", err, ErrStale)
	}
}

func TestMemberDoesNotAnswerIfItsTipMovesDuringTheLookup(t *testing.T) {
	c := newCluster(t)
	c.beginImport(pendingImport{watch: Watch{Script: foreignScript(1), Owner: owner}, outPoint: wire.OutPoint{}})
	m := c.members[0]
	m.onUnspent = func() { m.chain = m.chain.mine() }
	if observations := m.observations(); observations != nil {
		t.Errorf("the member lists %d observations, want none", len(observations))
	}
}

func TestImportedOutputLeavesAndReturnsWithItsBlock(t *testing.T) {
	c := newCluster(t)
	watch := Watch{Script: foreignScript(1), Owner: owner}
	deposit := payTx(wire.NewTxOut(10_000, watch.Script), c.to(0, 500))
	c.show(c.chain.mine(deposit).mine())
	c.beginImport(pendingImport{watch: watch, outPoint: outPoint(deposit, 0)})
	c.settle()
	c.wantBalance(10_500)
	c.show(genesis.mineEmpty(3))
	c.wantBalance(0)
	c.mine(deposit)
	c.wantBalance(10_500)
}

// TestImportWaitsForFailingNodesWhileBlocksGoOn checks rule chain-4 with two members whose output lookups fail.
func TestImportWaitsForFailingNodesWhileBlocksGoOn(t *testing.T) {
	c := newCluster(t)
	c.members[0].lacksOutputs, c.members[1].lacksOutputs = true, true
	c.beginImport(pendingImport{watch: Watch{Script: foreignScript(1), Owner: owner}, outPoint: wire.OutPoint{}})
	c.settle()
	c.mine()
	c.wantTip(c.chain)
	if wait := c.wantWait(c.members[0], WaitImport); !strings.Contains(wait.Until, errDown.Error()) {
		t.Errorf("the member is waiting until %q, want its node's error", wait.Until)
	}
	c.members[0].lacksOutputs = false
	c.show(c.chain)
	if len(c.imports) > 0 {
		t.Error("the import is still waiting although three members can answer")
	}
}

func TestImportProposalIsCheckedAndBounded(t *testing.T) {
	c := newCluster(t)
	valid := c.importOf(wire.OutPoint{}, 0)
	otherBranch := valid
	otherBranch.Path.Branch = bitcoin.Pool
	for _, test := range []struct {
		name    string
		imports []Import
		want    error
	}{
		{"nothing", nil, ErrMalformed},
		{"a hardened index", []Import{c.importOf(wire.OutPoint{}, 1<<31)}, ErrMalformed},
		{"an unknown key", []Import{{}}, ErrUnknown},
		{"a branch without an owner", []Import{otherBranch}, ErrUnknown},
		{"as many as allowed", slices.Repeat([]Import{valid}, MaxImports), nil},
		{"one more", []Import{valid}, ErrLimit},
	} {
		if err := c.decideImport(test.imports...); !errors.Is(err, test.want) {
			t.Errorf("import of %s = %v, want %v", test.name, err, test.want)
		}
	}
	c.settle()
	if len(eventsOf[ImportEnded](c)) != MaxImports {
		t.Errorf("%d imports ended, want %d", len(eventsOf[ImportEnded](c)), MaxImports)
	}
}
