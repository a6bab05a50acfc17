package e2e_test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Third parties keep their funds in an anyone-can-spend P2WSH script, like the frostfedtest faucet.
var (
	freeWitness = []byte{txscript.OP_TRUE}
	freeScript  = witnessScript(freeWitness)
)

func witnessScript(witness []byte) []byte {
	hash := sha256.Sum256(witness)
	return append([]byte{txscript.OP_0, txscript.OP_DATA_32}, hash[:]...)
}

func addressOf(script []byte) string { return must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, script)) }

// A freeUTXO is an output that pays freeScript.
type freeUTXO struct {
	wire.OutPoint
	value bitcoin.Sat
}

// spend returns a transaction that spends a UTXO to the given outputs at a fee rate in sat/vB. The last output is
// change.
func (c freeUTXO) spend(version int32, rate int64, outputs ...*wire.TxOut) *wire.MsgTx {
	tx := wire.NewMsgTx(version)
	tx.AddTxIn(wire.NewTxIn(&c.OutPoint, nil, wire.TxWitness{freeWitness}))
	change := wire.NewTxOut(int64(c.value), freeScript)
	for _, out := range outputs {
		change.Value -= out.Value
	}
	tx.TxOut = append(slices.Clone(outputs), change)
	change.Value -= rate * sizeOf(tx)
	return tx
}

// sizeOf returns the size of a signed transaction in vB.
func sizeOf(tx *wire.MsgTx) int64 {
	return int64(3*tx.SerializeSizeStripped()+tx.SerializeSize()+3) / 4
}

func repeatOutput(count int, value bitcoin.Sat, script []byte) []*wire.TxOut {
	return slices.Repeat([]*wire.TxOut{wire.NewTxOut(int64(value), script)}, count)
}

// A market is a real Bitcoin node, plus the third parties that compete for its block space. It implements
// frostfedtest.Chain.
//
// Members get the node's real answers: its fee estimate, its mempool floor and its rejections.
type market struct {
	t      *testing.T
	node   *kit.Bitcoin
	client *rpc.Client
	isBtcd bool

	// spare lists the confirmed UTXOs that third parties haven't spent yet.
	spare []freeUTXO

	// price is the fee rate in sat/vB that a transaction, together with its unconfirmed ancestors, needs to be mined.
	// It's 0 while blocks accept everything.
	price int64

	// now is bitcoind's clock. It's frozen so that the mempool floor doesn't decay during a slow test.
	now time.Time

	// wakeups notifies the members of new blocks. Polling the node often enough would take most of a test's time.
	wakeups chain.Wakeups
}

// newMarket starts a bitcoind with Bitcoin Core's relay policy and a mempool that fifty transactions can fill. args are
// extra bitcoind arguments.
func newMarket(t *testing.T, args ...string) *market {
	t.Helper()
	node := kit.NewBitcoind(t, "-maxmempool=1", "-checkmempool=0", "-checkblockindex=0", "-par=1",
		"-minrelaytxfee=0.00001", "-incrementalrelayfee=0.00001") // the defaults depend on the release
	node.Args = append(node.Args, args...)
	node.Conf = []string{"corepolicy=1", "mempooltruc=enforce", "limitdescendantsize=25", "limitclustersize=25"}
	m := startMarket(t, node)
	m.setClock(time.Now())
	return m
}

// newBtcdMarket starts a btcd. It doesn't support fee spikes, and its blocks can only pay freeScript.
func newBtcdMarket(t *testing.T) *market {
	t.Helper()
	m := startMarket(t, kit.NewBtcd(t))
	m.isBtcd = true
	return m
}

func startMarket(t *testing.T, node *kit.Bitcoin) *market {
	t.Helper()
	t.Parallel()
	node.Addr = kit.FreeAddress(t) // the earlier port may have been taken while the test waited for its turn
	node.Start(t, addressOf(freeScript))
	m := &market{t: t, node: node}
	m.client = m.connect()
	return m
}

func (m *market) connect() *rpc.Client {
	return must.Get(rpc.New(rpc.Config{
		URL:          "http://" + m.node.Addr,
		Params:       bitcoin.Regtest.Params(),
		Timeout:      kit.WaitTimeout,
		User:         kit.RPCUser,
		PasswordFile: m.node.PasswordFile(),
	}))
}

// Backend gives each member its own client.
func (m *market) Backend(member string) chain.Backend {
	if member == "" {
		return m.client
	}
	return announcingClient{m.connect(), &m.wakeups}
}

// An announcingClient implements chain.Notifier.
type announcingClient struct {
	*rpc.Client
	*chain.Wakeups
}

// Mine adds blocks containing the transactions that pay the market price.
func (m *market) Mine(blocks int, payTo []byte) ([]chainhash.Hash, error) {
	defer m.wakeups.Wake()
	ctx := m.t.Context()
	var hashes []chainhash.Hash
	switch {
	case m.isBtcd && !bytes.Equal(payTo, freeScript):
		return nil, errors.New("btcd can only mine to the address it was started with")
	case m.isBtcd:
		err := m.node.Call(ctx, &hashes, "generate", blocks)
		return hashes, err
	case m.price == 0:
		err := m.node.Call(ctx, &hashes, "generatetoaddress", blocks, addressOf(payTo))
		return hashes, err
	}
	for range blocks {
		var block struct{ Hash chainhash.Hash }
		if err := m.node.Call(ctx, &block, "generateblock", addressOf(payTo), m.winners()); err != nil {
			return nil, err
		}
		hashes = append(hashes, block.Hash)
	}
	return hashes, nil
}

// Pending reports whether a transaction is in the node's mempool.
func (m *market) Pending(txid chainhash.Hash) bool {
	return m.node.InMempool(m.t.Context(), txid.String()) == nil
}

// winners returns the txids for the next block, parents first.
func (m *market) winners() []string {
	var mempool map[string]struct {
		AncestorCount, AncestorSize int64
		Fees                        struct{ Ancestor float64 }
		Depends                     []string
	}
	m.call(&mempool, "getrawmempool", true)
	byDepth := func(a, b string) int { return cmp.Compare(mempool[a].AncestorCount, mempool[b].AncestorCount) }
	txids := slices.SortedFunc(maps.Keys(mempool), byDepth)
	winners := []string{}
	for _, txid := range slices.Backward(txids) {
		entry := mempool[txid]
		isChild := func(winner string) bool { return slices.Contains(mempool[winner].Depends, txid) }
		if slices.ContainsFunc(winners, isChild) || satoshis(entry.Fees.Ancestor) >= m.price*entry.AncestorSize {
			winners = append(winners, txid)
		}
	}
	slices.Reverse(winners)
	return winners
}

func satoshis(btc float64) int64 { return int64(btc*1e8 + 0.5) }

// floor returns the lowest fee rate that the mempool accepts, in sat/kvB.
func (m *market) floor() int64 {
	m.t.Helper()
	var mempool struct{ MempoolMinFee float64 }
	m.call(&mempool, "getmempoolinfo")
	return satoshis(mempool.MempoolMinFee)
}

// spikeFees fills the mempool until it evicts everything below a fee rate in sat/vB. After that, blocks only include
// transactions that outbid the third parties. It returns the mempool's minimum fee rate in sat/vB, rounded up.
func (m *market) spikeFees(rate int64) (floor int64) {
	m.t.Helper()
	for {
		if perKvB := m.floor(); perKvB > 1000*rate {
			m.price = rate + 1
			return (perKvB + 999) / 1000
		}
		err := m.client.Submit(m.t.Context(), m.takeUTXO().spend(2, rate, repeatOutput(200, 330, freeScript)...))
		if err != nil && !isOutbid(err) {
			m.t.Fatalf("send a third party's transaction at %d sat/vB: %v", rate, err)
		}
	}
}

// calm ends a spike. It mines a block that empties the mempool, then advances the clock by days so that the floor
// decays.
func (m *market) calm() {
	m.t.Helper()
	m.price = 0
	m.node.Mine(m.t, 1)
	m.setClock(m.now.Add(3 * 24 * time.Hour))
	if floor := m.floor(); floor > 1000 { // the floor decays only when it is read, and a block restarts the decay
		m.t.Fatalf("the floor is still %d sat/kvB three days after the spike", floor)
	}
	m.wakeups.Wake()
}

func (m *market) setClock(now time.Time) {
	m.t.Helper()
	m.now = now
	m.call(new(any), "setmocktime", now.Unix())
}

// isOutbid reports whether a node rejected a transaction only because others pay more.
func isOutbid(err error) bool {
	var rejected *chain.RejectedError
	return errors.As(err, &rejected) && (rejected.Kind == chain.RejectFee || rejected.Kind == chain.RejectConflict)
}

func (m *market) takeUTXO() freeUTXO {
	m.t.Helper()
	if len(m.spare) == 0 {
		m.t.Fatal("the third parties have no UTXOs left")
	}
	c := m.spare[0]
	m.spare = m.spare[1:]
	return c
}

func (m *market) submit(what string, tx *wire.MsgTx) {
	m.t.Helper()
	if err := m.client.Submit(m.t.Context(), tx); err != nil {
		m.t.Fatalf("send %s: %v", what, err)
	}
}

func (m *market) inMempool(txid chainhash.Hash) bool {
	m.t.Helper()
	var txids []chainhash.Hash
	m.call(&txids, "getrawmempool")
	return slices.Contains(txids, txid)
}

func (m *market) height() bitcoin.Height {
	m.t.Helper()
	var height bitcoin.Height
	m.call(&height, "getblockcount")
	return height
}

func (m *market) call(result any, method string, args ...any) {
	m.t.Helper()
	if err := m.node.Call(m.t.Context(), result, method, args...); err != nil {
		m.t.Fatalf("ask the Bitcoin node: %v", err)
	}
}
