package market_test

import (
	"errors"
	"testing"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/sim/market"
)

var (
	wallet = market.Script("wallet")
	payee  = market.Script("payee")
	anchor = []byte{txscript.OP_1, 2, 0x4e, 0x73}
)

// payout returns a transaction that pays two payees from a UTXO of 1,000,000 sat.
func payout(m *market.Market, utxo wire.OutPoint, version int32, satPerVByte int64) *wire.MsgTx {
	tx := m.Spend([]wire.OutPoint{utxo}, market.Output(payee, 10_000), market.Output(payee, 990_000))
	tx.Version = version
	tx.TxOut[1].Value -= satPerVByte * market.Size(tx)
	return tx
}

func funded() (*market.Market, wire.OutPoint) {
	m := market.New(market.Config{})
	m.SetFees(market.Fees{Clearing: bitcoin.PerVByte(10), Floor: bitcoin.PerVByte(1)})
	utxo := m.Pay(wallet, 1_000_000)
	m.Mine(1)
	return m, utxo
}

func expect(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func output(tx *wire.MsgTx, index uint32) wire.OutPoint {
	return wire.OutPoint{Hash: tx.TxHash(), Index: index}
}

func TestBlocksTakeWhatPaysTheClearingRate(t *testing.T) {
	m, utxo := funded()
	cheap := payout(m, utxo, 2, 9)
	expect(t, "submit", m.Submit(cheap), nil)
	m.Mine(1)
	if !m.InMempool(cheap.TxHash()) {
		t.Fatal("a block at 10 sat/vB took a transaction at 9 sat/vB")
	}
	expect(t, "child", m.Submit(m.Child(cheap, 0, 200, 3000)), nil)
	m.Mine(2)
	if got := m.Depth(cheap.TxHash()); got != 2 || m.Balance(wallet) != 0 || len(m.Received(payee)) != 3 {
		t.Fatalf("with a paying child the transaction has depth %d, want 2 and the funds moved", got)
	}
	expect(t, "the confirmed transaction again", m.Submit(cheap), nil)
	expect(t, "a double spend", m.Submit(payout(m, utxo, 2, 50)), market.ErrMissingInputs)
}

func TestHeadersAreValidOnRegtest(t *testing.T) {
	m, _ := funded()
	m.Mine(20)
	for height := bitcoin.Height(1); height <= m.Height(); height++ {
		block := btcutil.NewBlock(m.BlockAt(height))
		expect(t, "proof of work", blockchain.CheckProofOfWork(block, bitcoin.Regtest.Params().PowLimit), nil)
		if block.MsgBlock().Header.PrevBlock != m.BlockAt(height-1).BlockHash() {
			t.Fatalf("block %d does not follow its predecessor", height)
		}
	}
}

func TestVersion2CanBePinnedWithoutBound(t *testing.T) {
	m, utxo := funded()
	tx := payout(m, utxo, 2, 1)
	expect(t, "submit", m.Submit(tx), nil)
	expect(t, "pin", m.Pin(output(tx, 0), bitcoin.PerVByte(2)), nil)
	expect(t, "replacement at 50 sat/vB", m.Submit(payout(m, utxo, 2, 50)), market.ErrReplacement)
}

func TestTRUCBoundsPinning(t *testing.T) {
	m, utxo := funded()
	tx := payout(m, utxo, 3, 1)
	expect(t, "submit", m.Submit(tx), nil)
	expect(t, "a child of 1,001 vB", m.Submit(m.Child(tx, 0, 1001, 5000)), market.ErrTRUC)
	old := m.Child(tx, 0, 200, 5000)
	old.Version = 2
	expect(t, "a child of version 2", m.Submit(old), market.ErrTRUC)

	expect(t, "pin", m.Pin(output(tx, 0), bitcoin.PerVByte(10)), nil)
	pin := m.Mempool()[1]
	m.Mine(1)
	if market.Size(pin) != 1000 || len(m.Mempool()) != 2 {
		t.Fatalf("the pin has %d vB among %d transactions, want 1000 among 2", market.Size(pin), len(m.Mempool()))
	}
	expect(t, "a grandchild", m.Submit(m.Child(pin, 0, 200, 5000)), market.ErrTRUC)
	expect(t, "a cheap sibling", m.Submit(m.Child(tx, 1, 200, 5000)), market.ErrReplacement)
	expect(t, "twice the market", m.Submit(payout(m, utxo, 3, 20)), market.ErrReplacement)

	ceiling := payout(m, utxo, 3, 20)
	ceiling.TxOut[1].Value -= 10 * 1000
	expect(t, "twice the market and 1,000 vB", m.Submit(ceiling), nil)
	if len(m.Mempool()) != 1 {
		t.Fatalf("after the replacement the mempool has %d transactions, want 1", len(m.Mempool()))
	}
}

func TestRisingFloorEvictsAndAnAnchorHelps(t *testing.T) {
	m, utxo := funded()
	tx := payout(m, utxo, 3, 2)
	tx.AddTxOut(market.Output(anchor, 239))
	tx.TxOut[1].Value -= 240
	expect(t, "an anchor of 239 sat", m.Submit(tx), market.ErrDust)
	tx.TxOut[2].Value = 240
	expect(t, "an anchor of 240 sat", m.Submit(tx), nil)

	m.SetFeeRate(bitcoin.PerVByte(30))
	expect(t, "after the eviction", m.Submit(tx), market.ErrBelowFloor)
	expect(t, "a child with a low fee", m.SubmitPackage(tx, m.Child(tx, 2, 200, 1800)), market.ErrBelowFloor)
	if len(m.Mempool()) != 0 {
		t.Fatal("a rejected package stayed in the mempool")
	}
	expect(t, "a child with a high fee", m.SubmitPackage(tx, m.Child(tx, 2, 200, 12_000)), nil)
}

func TestLocksOpenAtTheRightBlock(t *testing.T) {
	for name, c := range map[string]struct {
		lock   func(*wire.MsgTx)
		blocks int
		err    error
	}{
		"height":          {func(tx *wire.MsgTx) { tx.LockTime = 5 }, 4, market.ErrNotFinal},
		"time":            {func(tx *wire.MsgTx) { tx.LockTime = market.FirstTime + 6000 }, 16, market.ErrNotFinal},
		"relative height": {func(tx *wire.MsgTx) { tx.TxIn[0].Sequence = 10 }, 9, market.ErrSequenceLock},
	} {
		m, utxo := funded()
		tx := payout(m, utxo, 2, 10)
		c.lock(tx)
		m.Mine(c.blocks - 1)
		expect(t, name+", one block early", m.Submit(tx), c.err)
		m.Mine(1)
		expect(t, name, m.Submit(tx), nil)
	}

	m, _ := funded()
	tx := payout(m, output(m.MineReward(market.Output(wallet, 1_000_000)), 0), 2, 10)
	m.Mine(98)
	expect(t, "a coinbase with 99 confirmations", m.Submit(tx), market.ErrImmature)
	m.Mine(1)
	expect(t, "a coinbase with 100 confirmations", m.Submit(tx), nil)
}

func TestReorganizationReturnsOnlyValidTransactions(t *testing.T) {
	m, utxo := funded()
	tx := payout(m, utxo, 2, 10)
	expect(t, "submit", m.Submit(tx), nil)
	m.Mine(1)
	_, before := m.Tip()
	expect(t, "a reorganization with an early spend", m.Reorg(2, tx), market.ErrMissingInputs)
	if _, after := m.Tip(); after != before {
		t.Fatal("a rejected reorg changed the tip")
	}
	expect(t, "reorganize", m.Reorg(2), nil)
	if m.Height() != 3 || len(m.Mempool()) != 2 || m.Balance(payee) != 0 {
		t.Fatalf("height %d with %d unconfirmed transactions, want 3 with 2", m.Height(), len(m.Mempool()))
	}
	m.Mine(1)
	expect(t, "double-spend the deposit", m.Reorg(1, m.DoubleSpend(utxo.Hash)), nil)
	if _, exists := m.TXO(utxo); exists || len(m.Mempool()) != 0 {
		t.Fatal("the deposit or its child survived a double spend")
	}
}

func TestScriptsAreVerifiedOnRequest(t *testing.T) {
	m := market.New(market.Config{VerifyScripts: true})
	secret, public := btcec.PrivKeyFromBytes([]byte("secret"))
	script, _ := txscript.PayToTaprootScript(txscript.ComputeTaprootKeyNoScript(public))
	utxo := m.Pay(script, 1_000_000)
	m.Mine(1)

	tx := payout(m, utxo, 3, 10)
	expect(t, "a false signature", m.Submit(tx), market.ErrScript)
	_, err := m.MineBlock(market.Template{Txs: []*wire.MsgTx{tx}})
	expect(t, "a false signature in a block", err, market.ErrScript)

	hashes := txscript.NewTxSigHashes(tx, txscript.NewCannedPrevOutputFetcher(script, 1_000_000))
	tx.TxIn[0].Witness, _ = txscript.TaprootWitnessSignature(
		tx, hashes, 0, 1_000_000, script, txscript.SigHashDefault, secret)
	expect(t, "the right signature", m.Submit(tx), nil)
}

func TestNodesLagFailAndFollowForks(t *testing.T) {
	m, utxo := funded()
	node := m.NewNode()
	tx := payout(m, utxo, 3, 10)
	node.NoTRUC = true
	expect(t, "version 3 at a node without TRUC", node.Submit(tx), market.ErrVersion)
	node.NoTRUC = false
	expect(t, "version 3", node.Submit(tx), nil)
	m.Mine(1)
	for lag, want := range []bool{false, true, false} {
		node.Lag = lag
		if _, got, _ := node.Unspent(utxo); got != want {
			t.Errorf("with a lag of %d blocks the output is unspent: %v, want %v", lag, got, want)
		}
	}
	_, err := node.BlockHash(1)
	expect(t, "a block above a lagging tip", err, market.ErrNoBlock)

	node.Lag = 0
	node.Market = m.Fork()
	node.Market.Mine(1)
	m.Mine(1)
	if status, _ := node.Status(); status.Height != 3 || status.Hash == m.BlockAt(3).BlockHash() {
		t.Errorf("a node on a fork reports %+v, want its own block 3", status)
	}
	node.Down = true
	_, err = node.Status()
	expect(t, "a node that is down", err, market.ErrDown)
}

func TestForecastHasSpikesAndLaggingEstimates(t *testing.T) {
	a, b := market.NewForecast(1, 100), market.NewForecast(1, 100)
	var highest bitcoin.SatPerKWU
	var tooLow int
	for range 1000 {
		fees := a.Next()
		if fees != b.Next() || fees.Floor > min(fees.Clearing, fees.Estimate) {
			t.Fatalf("fees = %+v, want the same for one seed and nothing below the floor", fees)
		}
		highest = max(highest, fees.Clearing)
		if 2*fees.Estimate < fees.Clearing {
			tooLow++
		}
	}
	if highest < bitcoin.PerVByte(30) || tooLow == 0 || tooLow > 200 {
		t.Errorf("the highest rate is %v, and %d estimates are far too low; want spikes and a lag", highest, tooLow)
	}
}
