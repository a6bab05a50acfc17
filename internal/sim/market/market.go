package market

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

const (
	// Subsidy is the amount a coinbase pays to a third party, unless the test specifies its outputs.
	Subsidy bitcoin.Sat = 50 * 100_000_000

	// FirstTime is the timestamp of block 1 in Unix seconds, unless the market has a clock.
	FirstTime = 1_800_000_000

	blockInterval = 600 // seconds

	// maxBlockWeight leaves room for the header and the coinbase.
	maxBlockWeight = blockchain.MaxBlockWeight - 8000
)

// Config describes a market. The zero value is valid.
type Config struct {
	// VerifyScripts enables script execution for all transactions except third parties'. It costs about 0.3 ms of CPU
	// time per input. Without it, transactions don't need witnesses.
	VerifyScripts bool

	// Clock returns the timestamp of a new block in Unix seconds. Without it, blocks are ten minutes apart.
	Clock func() int64
}

// A Market is a chain with a mempool. Create it with [New].
type Market struct {
	// OnTip, if set, is called after each new block, and once after a reorg.
	OnTip func()

	cfg  Config
	fees Fees

	chain  []*block                  // best chain, indexed by height
	blocks map[chainhash.Hash]*block // all blocks, including stale ones

	// txos contains every output in the best chain, spent or not, plus the third parties' initial outputs.
	txos map[wire.OutPoint]TXO

	// confirmed maps each transaction in the best chain to its height.
	confirmed map[chainhash.Hash]bitcoin.Height

	// trusted contains the transactions whose scripts can be skipped: third-party transactions by txid, and already
	// verified transactions by wtxid.
	trusted map[chainhash.Hash]bool

	// prioritized contains third-party payments. Blocks include them at any fee, so tests don't have to price them.
	prioritized map[chainhash.Hash]bool

	pool mempool

	// serial counts synthetic blocks and outputs to keep each one unique. It's shared between forks.
	serial *int64
}

// A block never changes once it is in a chain, so forks of a market can share it.
type block struct {
	*wire.MsgBlock
	hash chainhash.Hash
	ids  []chainhash.Hash // txids
}

// A TXO is a transaction output in the best chain, spent or not.
type TXO struct {
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Script   []byte
	Height   bitcoin.Height
	Coinbase bool

	// SpentBy and SpentAt are the spending transaction and its block height. Both are zero for an unspent output.
	SpentBy chainhash.Hash
	SpentAt bitcoin.Height
}

// New returns a market containing only the regtest genesis block. Its fee rate is 2 sat/vB.
func New(cfg Config) *Market {
	params := bitcoin.Regtest.Params()
	genesis := &block{MsgBlock: params.GenesisBlock, hash: *params.GenesisHash}
	return &Market{
		cfg:         cfg,
		fees:        FeesAt(bitcoin.PerVByte(2)),
		chain:       []*block{genesis},
		blocks:      map[chainhash.Hash]*block{genesis.hash: genesis},
		txos:        make(map[wire.OutPoint]TXO),
		confirmed:   make(map[chainhash.Hash]bitcoin.Height),
		trusted:     make(map[chainhash.Hash]bool),
		prioritized: make(map[chainhash.Hash]bool),
		pool:        newMempool(),
		serial:      new(int64),
	}
}

// Fork returns an independent copy of the market, without OnTip. Point a [Node] at the copy to cut it off from the
// network or have it show blocks that no one else has.
func (m *Market) Fork() *Market {
	fork := *m
	fork.OnTip = nil
	fork.pool = m.pool.clone()
	fork.chain = slices.Clone(m.chain)
	fork.blocks = maps.Clone(m.blocks)
	fork.txos = maps.Clone(m.txos)
	fork.confirmed = maps.Clone(m.confirmed)
	return &fork
}

// Height returns the height of the tip.
func (m *Market) Height() bitcoin.Height { return bitcoin.Height(len(m.chain) - 1) }

// Tip returns the height and hash of the latest block.
func (m *Market) Tip() (bitcoin.Height, chainhash.Hash) { return m.Height(), m.chain[m.Height()].hash }

// BlockAt returns the best-chain block at a height, which the caller must not modify. It panics if height is above the
// tip.
func (m *Market) BlockAt(height bitcoin.Height) *wire.MsgBlock { return m.chain[height].MsgBlock }

// Depth returns the number of confirmations of a transaction, which is 0 unless it is in the best chain.
func (m *Market) Depth(txid chainhash.Hash) int {
	if height, ok := m.confirmed[txid]; ok {
		return int(m.Height()-height) + 1
	}
	return 0
}

// TXO looks up an output in the best chain. The output may be spent.
func (m *Market) TXO(outpoint wire.OutPoint) (TXO, bool) {
	txo, ok := m.txos[outpoint]
	return txo, ok
}

// Received returns the best-chain outputs that pay a script, spent or not, oldest first.
func (m *Market) Received(script []byte) []TXO {
	var txos []TXO
	for _, b := range m.chain[1:] {
		for i, tx := range b.Transactions {
			for index, out := range tx.TxOut {
				if slices.Equal(out.PkScript, script) {
					txos = append(txos, m.txos[wire.OutPoint{Hash: b.ids[i], Index: uint32(index)}])
				}
			}
		}
	}
	return txos
}

// Balance returns the total value of a script's UTXOs in the best chain.
func (m *Market) Balance(script []byte) bitcoin.Sat {
	var sum bitcoin.Sat
	for _, txo := range m.Received(script) {
		if txo.SpentAt == 0 {
			sum += txo.Value
		}
	}
	return sum
}

// A Template describes a block. The zero value is an ordinary block.
type Template struct {
	// Coinbase lists the coinbase outputs. If it's empty, the coinbase pays the Subsidy to a third party.
	Coinbase []*wire.TxOut

	// Txs come first in the block. They must be valid, but don't have to be standard or pay a fee.
	Txs []*wire.MsgTx

	// IgnoreMempool leaves out all other transactions.
	IgnoreMempool bool
}

// Mine adds n blocks. Each includes the mempool transactions that pay [Fees.Clearing], alone or with a child.
func (m *Market) Mine(n int) {
	for range n {
		m.mustMine(Template{})
	}
}

// MineEmpty adds n blocks that ignore the mempool.
func (m *Market) MineEmpty(n int) {
	for range n {
		m.mustMine(Template{IgnoreMempool: true})
	}
}

// MineReward adds an ordinary block whose coinbase has these outputs, and returns the coinbase.
func (m *Market) MineReward(outputs ...*wire.TxOut) *wire.MsgTx {
	return m.mustMine(Template{Coinbase: outputs}).Transactions[0]
}

func (m *Market) mustMine(t Template) *wire.MsgBlock {
	b, err := m.MineBlock(t)
	if err != nil {
		panic(fmt.Sprintf("market: the mempool contains an invalid transaction: %v", err))
	}
	return b
}

// MineBlock adds a block. If any of the template's transactions is invalid, it returns an error and leaves the market
// unchanged.
func (m *Market) MineBlock(t Template) (*wire.MsgBlock, error) {
	b, err := m.extend(t)
	if err != nil {
		return nil, err
	}
	m.announce()
	return b.MsgBlock, nil
}

// Reorg replaces the last depth blocks with depth+1 new ones. The first contains txs, and the rest are empty.
// Transactions from the old blocks return to the mempool if they're still valid. If any of txs is invalid at its new
// height, Reorg returns an error and leaves the market unchanged.
func (m *Market) Reorg(depth int, txs ...*wire.MsgTx) error {
	if depth < 0 || depth > int(m.Height()) {
		return errors.New("market: the reorganization is deeper than the chain")
	}

	// Work on a copy, so that an invalid transaction leaves the market as it was.
	next := m.Fork()
	next.pool = newMempool()
	for range depth {
		next.disconnect(next.chain[next.Height()])
		next.chain = next.chain[:next.Height()]
	}

	for range depth + 1 {
		if _, err := next.extend(Template{Txs: txs, IgnoreMempool: true}); err != nil {
			return err
		}
		txs = nil
	}

	for _, b := range m.chain[len(m.chain)-depth:] {
		for _, tx := range b.Transactions[1:] {
			next.resurrect(tx)
		}
	}
	for _, e := range m.pool.inOrder() {
		next.resurrect(e.tx)
	}

	next.OnTip = m.OnTip
	*m = *next
	m.announce()
	return nil
}

func (m *Market) announce() {
	if m.OnTip != nil {
		m.OnTip()
	}
}

// extend adds a block without announcing it.
func (m *Market) extend(t Template) (*block, error) {
	b := &block{MsgBlock: new(wire.MsgBlock)}
	coinbase := m.coinbase(t.Coinbase)
	m.connect(b, coinbase, coinbase.TxHash())

	room := int64(maxBlockWeight)
	for _, tx := range t.Txs {
		e, err := m.validate(tx, false)
		if err == nil {
			err = m.verify(e)
		}
		if err != nil {
			m.disconnect(b)
			return nil, err
		}
		m.connect(b, e.tx, e.id)
		room -= blockchain.WitnessScaleFactor * e.size
	}

	m.pool.confirm(b.Transactions[1:], b.ids[1:])
	if !t.IgnoreMempool {
		m.fill(b, room)
	}

	m.commitToWitnesses(b)
	m.seal(b)
	m.chain = append(m.chain, b)
	m.blocks[b.hash] = b
	return b, nil
}

// coinbase returns the coinbase of the next block.
func (m *Market) coinbase(outputs []*wire.TxOut) *wire.MsgTx {
	if len(outputs) == 0 {
		outputs = []*wire.TxOut{Output(Script("miner"), Subsidy)}
	}

	*m.serial++
	// The builder fails only if a script is too long, and this one has just two numbers.
	script, _ := txscript.NewScriptBuilder().AddInt64(int64(m.Height()) + 1).AddInt64(*m.serial).Script()
	input := wire.NewTxIn(&wire.OutPoint{Index: wire.MaxPrevOutIndex}, script, nil)
	return &wire.MsgTx{Version: 2, TxIn: []*wire.TxIn{input}, TxOut: outputs}
}

// connect appends a valid transaction to the block that will follow the tip, and updates the outputs.
func (m *Market) connect(b *block, tx *wire.MsgTx, id chainhash.Hash) {
	height := m.Height() + 1
	isCoinbase := len(b.Transactions) == 0
	b.Transactions = append(b.Transactions, tx)
	b.ids = append(b.ids, id)
	m.confirmed[id] = height
	if !isCoinbase {
		m.markSpent(tx, id, height)
	}

	for i, out := range tx.TxOut {
		outpoint := wire.OutPoint{Hash: id, Index: uint32(i)}
		m.txos[outpoint] = TXO{
			OutPoint: outpoint,
			Value:    bitcoin.Sat(out.Value),
			Script:   out.PkScript,
			Height:   height,
			Coinbase: isCoinbase,
		}
	}
}

// disconnect undoes connect for all transactions of a block.
func (m *Market) disconnect(b *block) {
	for i, tx := range slices.Backward(b.Transactions) {
		delete(m.confirmed, b.ids[i])
		for index := range tx.TxOut {
			delete(m.txos, wire.OutPoint{Hash: b.ids[i], Index: uint32(index)})
		}
		if i > 0 {
			m.markSpent(tx, chainhash.Hash{}, 0)
		}
	}
}

func (m *Market) markSpent(tx *wire.MsgTx, by chainhash.Hash, at bitcoin.Height) {
	for _, in := range tx.TxIn {
		txo := m.txos[in.PreviousOutPoint]
		txo.SpentBy, txo.SpentAt = by, at
		m.txos[in.PreviousOutPoint] = txo
	}
}

// commitToWitnesses adds the BIP 141 witness commitment to the coinbase if any transaction in the block needs it.
func (m *Market) commitToWitnesses(b *block) {
	if !slices.ContainsFunc(b.Transactions, (*wire.MsgTx).HasWitness) {
		return
	}

	var reserved chainhash.Hash
	root := blockchain.CalcMerkleRoot(btcutil.NewBlock(b.MsgBlock).Transactions(), true)
	script := slices.Concat(blockchain.WitnessMagicBytes, chainhash.DoubleHashB(append(root[:], reserved[:]...)))
	coinbase := b.Transactions[0].Copy()
	coinbase.TxIn[0].Witness = wire.TxWitness{reserved[:]}
	coinbase.AddTxOut(wire.NewTxOut(0, script))

	// The coinbase has a new txid, so its outputs must be connected again.
	m.disconnect(&block{MsgBlock: &wire.MsgBlock{Transactions: b.Transactions[:1]}, ids: b.ids[:1]})
	b.Transactions[0], b.ids[0] = coinbase, coinbase.TxHash()
	m.connect(&block{MsgBlock: new(wire.MsgBlock)}, coinbase, b.ids[0])
}

// seal fills in a block's header, with enough proof of work for regtest.
func (m *Market) seal(b *block) {
	timestamp := FirstTime + int64(m.Height())*blockInterval
	if m.cfg.Clock != nil {
		timestamp = m.cfg.Clock()
	}
	b.Header = wire.BlockHeader{
		Version:    4,
		PrevBlock:  m.chain[m.Height()].hash,
		MerkleRoot: blockchain.CalcMerkleRoot(btcutil.NewBlock(b.MsgBlock).Transactions(), false),
		Timestamp:  time.Unix(max(timestamp, m.medianTime(m.Height())+1), 0),
		Bits:       bitcoin.Regtest.Params().PowLimitBits,
	}

	target := blockchain.CompactToBig(b.Header.Bits)
	for {
		b.hash = b.BlockHash()
		if blockchain.HashToBig(&b.hash).Cmp(target) <= 0 {
			return
		}
		b.Header.Nonce++
	}
}

// medianTime returns the median timestamp of the eleven blocks up to a height (BIP 113).
func (m *Market) medianTime(height bitcoin.Height) int64 {
	var times []int64
	for _, b := range m.chain[max(0, int(height)-10) : height+1] {
		times = append(times, b.Header.Timestamp.Unix())
	}
	slices.Sort(times)
	return times[len(times)/2]
}
