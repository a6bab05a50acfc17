// Package regtest runs a complete in-process Bitcoin regtest chain, for tests and the demo. It uses btcd's consensus
// code, mempool and block assembly, and doesn't need ports, peers or polling. Taproot, relative timelocks, RBF and
// reorgs work as they do on a real node.
//
// A [Chain] is deterministic. Its clock only advances when a block is mined, so making the same calls on a new chain
// produces the same block hashes.
//
// This package is experimental: its API may change until it has been audited.
//
// # Relay policy
//
// The mempool follows Bitcoin Core 28. It accepts version 3 transactions within the TRUC limits (BIP 431), and supports
// sibling eviction, full RBF and P2A anchors. It differs from Core in three ways: it never fills up, it doesn't limit
// chains of unconfirmed version 1 and 2 transactions, and it rejects outputs with future witness versions.
//
// Current releases of Core differ in more ways. They relay fee rates and replacement increments down to 0.1 sat/vB,
// where this mempool requires 1 sat/vB. They also accept large OP_RETURN outputs, and replacements with new unconfirmed
// inputs. But they reject a replacement whose fee rate is below that of the original and its child taken together,
// which this mempool accepts.
//
// # Durability
//
// btcd's block database buffers writes for minutes and can't be flushed, so it's only used as a cache. [Open] rebuilds
// it from a separate block log, which is synced before [Chain.Mine] returns. The mempool isn't persisted, so resubmit
// any unconfirmed transactions after reopening a chain.
package regtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/database"
	_ "github.com/btcsuite/btcd/database/ffldb" // registers the only database driver
	"github.com/btcsuite/btcd/mempool"
	"github.com/btcsuite/btcd/mining"
	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

const (
	logFile = "blocks.log" // the chain; everything else in the directory is derived
	cacheDB = "cache.db"

	// utxoCache limits the memory used for unspent outputs. A demo chain never fills it.
	utxoCache = 16 << 20
	// The signature and hash caches only serve to avoid verifying a transaction twice, once in the mempool and again in
	// its block.
	sigCacheEntries  = 1000
	hashCacheEntries = 1000
)

var errClosed = fmt.Errorf("regtest chain is closed: %w", chain.ErrUnavailable)

// Chain is a running regtest chain. It implements chain.Backend and
// chain.Notifier, and is safe for concurrent use by any number of daemons.
type Chain struct {
	// mu is write-locked while the chain or mempool is being modified, and stays locked until the change is on disk.
	// This ensures that readers never see a block that a crash could undo.
	mu     sync.RWMutex
	closed bool

	params *chaincfg.Params
	clock  clock
	dir    string
	temp   bool // dir is removed by Close
	db     database.DB
	chain  *blockchain.BlockChain
	pool   *mempool.TxPool
	sigs   *txscript.SigCache
	hashes *txscript.HashCache
	log    *blockLog // nil if temp
	mined  uint64    // number of blocks ever mined, including invalidated blocks

	subs chain.Wakeups
}

var (
	_ chain.Backend  = (*Chain)(nil)
	_ chain.Notifier = (*Chain)(nil)
	_ chain.Relayer  = (*Chain)(nil)
)

// Open opens the chain stored in dir, or creates one containing only the genesis block. If dir is "", the chain is
// temporary and Close deletes it. A directory must not be opened twice at the same time.
func Open(dir string) (*Chain, error) {
	c := &Chain{params: regtestParams(), dir: dir, temp: dir == ""}
	if err := c.open(); err != nil {
		return nil, errors.Join(fmt.Errorf("open regtest chain: %w", err), c.release())
	}
	return c, nil
}

func (c *Chain) open() error {
	var err error
	if c.temp {
		c.dir, err = os.MkdirTemp("", "regtest-")
	} else {
		err = os.MkdirAll(c.dir, 0o700)
	}
	if err != nil {
		return err
	}

	cache := filepath.Join(c.dir, cacheDB)
	if err := os.RemoveAll(cache); err != nil {
		return err
	}
	c.db, err = database.Create("ffldb", cache, c.params.Net)
	if err != nil {
		return err
	}

	c.sigs = txscript.NewSigCache(sigCacheEntries)
	c.hashes = txscript.NewHashCache(hashCacheEntries)
	c.chain, err = blockchain.New(&blockchain.Config{
		DB:               c.db,
		UtxoCacheMaxSize: utxoCache,
		ChainParams:      c.params,
		TimeSource:       &c.clock,
		SigCache:         c.sigs,
		HashCache:        c.hashes,
	})
	if err != nil {
		return err
	}

	c.pool = newPool(c)
	c.chain.Subscribe(c.onBlock)
	if c.temp {
		return nil
	}
	c.log, err = openLog(filepath.Join(c.dir, logFile), c.replay)
	return err
}

// Close stops the chain. Subsequent calls to the chain return an error matching chain.ErrUnavailable.
func (c *Chain) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil
	}
	c.subs.Wake() // let subscribers notice the shutdown before their next poll
	return c.release()
}

func (c *Chain) release() error {
	c.closed = true
	var errs []error
	if c.log != nil {
		errs = append(errs, c.log.close())
	}
	cache := filepath.Join(c.dir, cacheDB)
	if _, err := os.Stat(cache); err == nil && c.db != nil {
		// Skip this if the directory was deleted, because goleveldb would fail to create a file and deadlock.
		errs = append(errs, c.db.Close())
	}
	if c.dir != "" {
		errs = append(errs, os.RemoveAll(cache))
	}
	if c.temp && c.dir != "" {
		errs = append(errs, os.Remove(c.dir))
	}
	return errors.Join(errs...)
}

// view runs f under the read lock.
func (c *Chain) view(ctx context.Context, f func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.closed {
		return errClosed
	}
	return f()
}

// change runs f under the write lock and syncs the records that f logged. It notifies subscribers if the tip has
// changed.
func (c *Chain) change(ctx context.Context, f func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return errClosed
	}

	before := c.chain.BestSnapshot().Hash
	err := f()
	if c.log != nil {
		if syncErr := c.log.sync(); syncErr != nil {
			// The in-memory state is now ahead of the disk, so close the chain.
			return errors.Join(syncErr, c.release())
		}
	}

	if c.chain.BestSnapshot().Hash != before {
		c.subs.Wake()
	}
	return err
}

// replay applies one log record.
func (c *Chain) replay(kind recordKind, payload []byte) error {
	if kind == recordBlock {
		block, err := btcutil.NewBlockFromBytes(payload)
		if err != nil {
			return fmt.Errorf("parse logged block: %w", err)
		}

		c.clock.advanceTo(block.MsgBlock().Header.Timestamp)
		if err := c.process(block); err != nil {
			return err
		}
		c.clock.advance(BlockSpacing)
		c.mined++
		return nil
	}

	hash, err := chainhash.NewHash(payload)
	if err != nil {
		return fmt.Errorf("parse logged hash: %w", err)
	}
	if kind == recordInvalidate {
		return c.chain.InvalidateBlock(hash)
	}
	return c.chain.ReconsiderBlock(hash)
}

// process passes a block to btcd's consensus code. It returns an error if the block is invalid or an orphan.
func (c *Chain) process(block *btcutil.Block) error {
	_, orphan, err := c.chain.ProcessBlock(block, blockchain.BFNone)
	if err == nil && orphan {
		err = fmt.Errorf("block %v has an unknown parent", block.Hash())
	}
	return err
}

// template assembles a block from source on top of the best chain.
func (c *Chain) template(source mining.TxSource) (*blockTemplate, error) {
	policy := mining.Policy{
		BlockMaxWeight: blockchain.MaxBlockWeight - 4000, // leave room for the coinbase, as nodes do
		BlockMaxSize:   blockchain.MaxBlockBaseSize - 1000,
	}
	g := mining.NewBlkTmplGenerator(&policy, c.params, source, c.chain, &c.clock, c.sigs, c.hashes)
	t, err := g.NewBlockTemplate(nil)
	if err != nil {
		return nil, fmt.Errorf("assemble block: %w", err)
	}
	return &blockTemplate{MsgBlock: t.Block, height: t.Height, generator: g}, nil
}

// regtestParams returns a copy of the regtest parameters. We need a copy because btcd's parameters are global, but it
// binds their deployment timers to whichever chain uses them.
func regtestParams() *chaincfg.Params {
	p := chaincfg.RegressionNetParams
	for i := range p.Deployments {
		d := &p.Deployments[i]
		if s, ok := d.DeploymentStarter.(*chaincfg.MedianTimeDeploymentStarter); ok {
			d.DeploymentStarter = chaincfg.NewMedianTimeDeploymentStarter(s.StartTime())
		}
		if e, ok := d.DeploymentEnder.(*chaincfg.MedianTimeDeploymentEnder); ok {
			d.DeploymentEnder = chaincfg.NewMedianTimeDeploymentEnder(e.EndTime())
		}
	}
	return &p
}

// Time returns the time on the chain's simulated clock, which advances by [BlockSpacing] with each block.
func (c *Chain) Time() time.Time { return c.clock.AdjustedTime() }

// SetTime sets the simulated clock, and with it the next block's timestamp. Don't set it more than two hours before the
// time of recent blocks, or the next one will be invalid.
func (c *Chain) SetTime(t time.Time) {
	c.clock.advance(t.Truncate(time.Second).Sub(c.Time())) // consensus rejects fractions of a second
}
