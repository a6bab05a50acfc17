package demo

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// The demo of a mining pool: its coinbase has room for the largest miners only, and the federation pays
// the others. In the end all members are gone, and everybody is paid all the same.

// miningPool is a pool with a share chain: every node of it knows who worked for a block.
type miningPool struct {
	scripts []string
	power   []uint64 // TH/s
	outputs int      // of a coinbase
	hub     []byte   // script of the federation
	rand    *rand.Rand

	mu     sync.Mutex
	blocks map[chainhash.Hash]pool.Weights
	due    map[string]bitcoin.Sat
}

// newMiningPool has a few farms, some miners with several machines, and mostly such with one.
func newMiningPool(miners, outputs int) *miningPool {
	p := &miningPool{outputs: outputs, rand: rand.New(rand.NewPCG(1, 2)), blocks: make(map[chainhash.Hash]pool.Weights), due: make(map[string]bitcoin.Sat)}
	for i := range miners {
		h := memberkey.Hash("frostfed/demo/pool miner", binary.BigEndian.AppendUint32(nil, uint32(i)))
		power := uint64(95)
		switch {
		case i < max(1, miners/250):
			power = 100_000 + p.rand.Uint64N(50_000)
		case i < miners/35:
			power = 3_000 + p.rand.Uint64N(27_000)
		case i < miners/4:
			power = 200 * (2 + p.rand.Uint64N(19))
		case i%5 < 2:
			power = 200
		}
		p.scripts, p.power = append(p.scripts, "\x00\x14"+string(h[:20])), append(p.power, power)
	}
	return p
}

// work is what the miners did for one block.
func (p *miningPool) work() pool.Weights {
	w := make(pool.Weights)
	for i, script := range p.scripts {
		w[script] = p.power[i]*90 + p.rand.Uint64N(p.power[i]*20)
	}
	return w
}

// coinbase pays the largest miners exactly, and the rest to the hub.
func (p *miningPool) coinbase(value int64, weights pool.Weights, hub []byte) []*wire.TxOut {
	table := pool.Apportion(bitcoin.Sat(value), weights)
	slices.SortStableFunc(table, func(a, b pool.Account) int { return cmp.Compare(b.Amount, a.Amount) })
	var out []*wire.TxOut
	for _, a := range table[:min(len(table), p.outputs-1)] {
		out = append(out, wire.NewTxOut(int64(a.Amount), []byte(a.Script)))
		value -= int64(a.Amount)
	}
	if value > 0 {
		out = append(out, wire.NewTxOut(value, hub))
	}
	return out
}

// poolNode is a member's own node of the pool. That of a liar gives its own miner three times as much.
type poolNode struct {
	*miningPool
	miner string // empty: it is honest
}

// Shares implements daemon.PoolNode.
func (n poolNode) Shares(_ context.Context, block chainhash.Hash) (pool.Shares, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	weights, ok := n.blocks[block]
	if !ok {
		return pool.Shares{}, daemon.ErrNotYet
	}
	weights = maps.Clone(weights)
	if n.miner != "" {
		weights[n.miner] *= 3
	}
	return pool.Shares{Weights: weights}, nil
}

func (s *show) poolScenes() []scene {
	s.pool = newMiningPool(s.Miners, s.Outputs)
	scenes := []scene{
		{"found the federation", s.found},
		{"connect the members", s.connect},
		{"generate a key together", s.generateKey},
		{"credit small miners", s.credit},
		{"pay them on payday", s.payday},
		{"check as a miner", s.checkAsMiner},
	}
	if s.Keep {
		return scenes // people want to ask the members
	}
	return append(scenes, scene{"lose all members", s.loseAll})
}

// findBlock mines a block of the pool and waits until all members agree on who owns the federation's part.
func (s *show) findBlock(ctx context.Context) (credited bitcoin.Sat, accounts int, err error) {
	address, err := s.poolAddress(ctx)
	if err != nil {
		return 0, 0, err
	}
	s.result.Address, s.pool.hub = address.Address, address.Script
	watch := s.watch()
	defer watch.close()
	if err := s.minePool(); err != nil {
		return 0, 0, err
	}
	agree, wills := make(map[int]bool), make(map[int]bool)
	err = watch.until(ctx, func(i int, d federation.Decision) bool {
		switch d := d.(type) {
		case federation.RewardCredited:
			agree[i], credited, accounts = true, d.Amount, d.Accounts
		case federation.WillSigned:
			wills[i] = true
		}
		return len(agree) == len(s.members) && len(wills) == len(s.members)
	})
	return credited, accounts, err
}

// minePool mines a block of the pool.
func (s *show) minePool() error {
	weights := s.pool.work()
	var value int64
	s.pool.mu.Lock() // so that nobody asks before the shares of the block are there
	defer s.pool.mu.Unlock()
	hash, err := s.chain.MinePaying(func(v int64) []*wire.TxOut {
		value = v
		return s.pool.coinbase(v, weights, s.pool.hub)
	})
	s.pool.blocks[hash] = weights
	for _, a := range pool.Apportion(bitcoin.Sat(value), weights) {
		s.pool.due[a.Script] += a.Amount
	}
	return err
}

func (s *show) poolAddress(ctx context.Context) (address bitcoin.Derived, err error) {
	viewErr := s.members[0].view(ctx, func(core *federation.Core) { address, _, err = core.PoolAddress() })
	return address, cmp.Or(viewErr, err)
}

// showMiner names a small miner, for people to ask about.
func (s *show) showMiner() error {
	miner, err := bitcoin.EncodeAddress(bitcoin.Regtest, []byte(s.pool.scripts[len(s.pool.scripts)-1]))
	if err != nil {
		return err
	}
	s.Report.Note("what a miner is owed: frostfed --dir " + string(s.members[0].dir) + " pool miner " + miner)
	if s.Page != "" {
		s.Report.Note("what it sees itself: " + s.Page + "/#a=" + miner)
	}
	return nil
}

const poolBlocks = 4 // that the pool finds before the payday

func (s *show) credit(ctx context.Context, phase Phase) error {
	var sum bitcoin.Sat
	var accounts int
	for i := range poolBlocks {
		amount, n, err := s.findBlock(ctx)
		if err != nil {
			return err
		}
		sum, accounts = sum+amount, max(accounts, n)
		phase.Progress(fmt.Sprintf("%d of %d blocks", i+1, poolBlocks))
	}
	phase.Done(fmt.Sprintf("%s in %d blocks for %d miners without an output of their own; %s lied for its miner, and gained nothing",
		btc(sum), poolBlocks, accounts, s.members[len(s.members)-1].name))
	return nil
}

func (s *show) payday(ctx context.Context, phase Phase) error {
	tip, err := s.chain.Tip(ctx)
	if err != nil {
		return err
	}
	watch := s.watch()
	defer watch.close()
	next := max(int(tip.Height)+100, 144)
	if err := s.mine(ctx, (next+143)/144*144-int(tip.Height)); err != nil {
		return err
	}
	paid := 0
	for n := 1; ; n++ {
		block, err := s.nextPayday(ctx, watch)
		if err != nil {
			return err
		}
		for _, tx := range block.Transactions[1:] {
			paid += len(tx.TxOut)
		}
		var next federation.PoolView
		viewErr := s.members[0].view(ctx, func(core *federation.Core) { next, err = core.Pool() })
		if err := cmp.Or(viewErr, err); err != nil {
			return err
		}
		if next.Payday > next.Height { // the last one had room for all
			how := "one transaction"
			if n > 1 {
				how = fmt.Sprintf("%d transactions", n)
				paid -= n - 1 // change
			}
			phase.Done(fmt.Sprintf("%d miners in %s; block %d holds it", paid, how, s.result.Height))
			return nil
		}
		phase.Progress(fmt.Sprintf("%d miners are paid", paid))
	}
}

// nextPayday waits for a payday, and returns the block that holds it.
func (s *show) nextPayday(ctx context.Context, w *watch) (*wire.MsgBlock, error) {
	var txid chainhash.Hash
	signed := make(map[int]bool)
	if err := w.until(ctx, func(i int, d federation.Decision) bool {
		if r, ok := d.(federation.RequestSigned); ok && r.Kind == federation.KindPayday && r.TxID.String() != s.result.TxID {
			signed[i], txid = true, r.TxID
		}
		return len(signed) == len(s.members)
	}); err != nil {
		return nil, err
	}
	if err := poll(ctx, func() (bool, error) { return s.chain.Pending(txid), nil }); err != nil {
		return nil, err
	}
	if err := s.mine(ctx, 1); err != nil {
		return nil, err
	}
	tip, block, err := s.lastBlock(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(block.Transactions, func(tx *wire.MsgTx) bool { return tx.TxHash() == txid }) {
		return nil, fmt.Errorf("block %d does not hold the payday %v", tip.Height, txid)
	}
	s.result.TxID, s.result.Block, s.result.Height = txid.String(), tip.Hash.String(), uint32(tip.Height)
	return block, nil
}

// checkAsMiner looks as a miner does who trusts nobody: the proof leads from its balance to what the members certify,
// and coins cover that.
func (s *show) checkAsMiner(ctx context.Context, phase Phase) error {
	for range 2 {
		if _, _, err := s.findBlock(ctx); err != nil {
			return err
		}
	}
	script := s.pool.scripts[len(s.pool.scripts)-1]
	var root pool.Node
	for i, m := range s.members {
		var mine federation.PoolMiner
		var coins federation.PoolView
		var err, coinErr error
		if viewErr := m.view(ctx, func(core *federation.Core) {
			mine, err = core.PoolMiner([]byte(script))
			coins, coinErr = core.Pool()
		}); cmp.Or(viewErr, err, coinErr) != nil {
			return cmp.Or(viewErr, err, coinErr)
		}
		if !(pool.Account{Script: script, Amount: mine.Owed}).Proves(mine.Proof, mine.Root) || coins.Balance != mine.Root.Sum || i > 0 && mine.Root != root {
			return fmt.Errorf("%s proves something else than it owes", m.name)
		}
		if root = mine.Root; i == 0 {
			phase.Done(fmt.Sprintf("%d sat owed and %d paid; the proof has %d steps, and coins cover all balances", int64(mine.Owed), int64(mine.Paid), len(mine.Proof)))
		}
	}
	return nil
}

// loseAll stops all members and sends the last wills, which anybody may have kept.
func (s *show) loseAll(ctx context.Context, phase Phase) error {
	var wills [][]*wire.MsgTx
	if err := s.members[0].view(ctx, func(core *federation.Core) {
		if v, err := core.Pool(); err == nil {
			for _, c := range v.Coins {
				if txs := core.Will(c.OutPoint); txs != nil {
					wills = append(wills, txs[0])
				}
			}
		}
	}); err != nil {
		return err
	}
	for _, m := range s.members {
		if err := m.stop(); err != nil {
			return err
		}
	}
	phase.Progress("weeks pass")
	if _, err := s.chain.Mine(int(pool.Ladder[0].Lock), burn); err != nil {
		return err
	}
	for _, txs := range wills {
		for i, tx := range txs {
			if err := s.chain.Submit(ctx, tx); err != nil {
				return fmt.Errorf("send a last will: %w", err)
			}
			if i == 0 && len(txs) > 1 { // it splits the coin among the others
				if _, err := s.chain.Mine(1, burn); err != nil {
					return err
				}
			}
		}
	}
	if _, err := s.chain.Mine(1, burn); err != nil {
		return err
	}
	due, fees, err := s.compare(ctx)
	if err != nil {
		return err
	}
	phase.Done(fmt.Sprintf("%d last wills paid the rest: all %d miners have what %d blocks owed them, %s, less %.2f %% of fees",
		len(wills), len(s.pool.scripts), len(s.pool.blocks), btc(due), 100*float64(fees)/float64(due)))
	return nil
}

// compare adds up what the chain paid to each miner.
func (s *show) compare(ctx context.Context) (due, fees bitcoin.Sat, err error) {
	got := make(map[string]bitcoin.Sat)
	tip, err := s.chain.Tip(ctx)
	if err != nil {
		return 0, 0, err
	}
	for height := int32(1); height <= tip.Height; height++ {
		hash, err := s.chain.BlockHashAt(ctx, height)
		if err != nil {
			return 0, 0, err
		}
		block, err := s.chain.Block(ctx, hash)
		if err != nil {
			return 0, 0, err
		}
		for _, tx := range block.Transactions {
			for _, o := range tx.TxOut {
				got[string(o.PkScript)] += bitcoin.Sat(o.Value)
			}
		}
	}
	var short []string
	for _, script := range s.pool.scripts {
		owed := s.pool.due[script]
		// A hundredth for fees, and a satoshi or two for each block, which rounding takes.
		if missing := owed - got[script]; missing > owed/100+bitcoin.Sat(2*len(s.pool.blocks)) || missing < -bitcoin.Sat(2*len(s.pool.blocks)) {
			short = append(short, fmt.Sprintf("%x has %d sat of %d", script, int64(got[script]), int64(owed)))
		} else {
			fees += missing
		}
		due += owed
	}
	if len(short) > 0 {
		return 0, 0, fmt.Errorf("%d of %d miners have not what they are owed: %s", len(short), len(s.pool.scripts), strings.Join(short[:min(3, len(short))], "; "))
	}
	return due, fees, nil
}

// poolNode is what a member asks for shares; nil: nothing. The last member lies.
func (s *show) poolNode(m *member) daemon.PoolNode {
	if s.pool == nil {
		return nil
	}
	n := poolNode{miningPool: s.pool}
	if m == s.members[len(s.members)-1] {
		n.miner = s.pool.scripts[len(s.pool.scripts)-1]
	}
	return n
}
