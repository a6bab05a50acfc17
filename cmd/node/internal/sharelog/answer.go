package sharelog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"go.etcd.io/bbolt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/pool"
)

// maxWeights bounds the rows of an answer. A row has under 100 bytes, and a member reads 200 MiB.
const maxWeights = 2_000_000

var (
	errUnknown = errors.New("the pool has not found this block, or has not logged it yet")
	errNode    = errors.New("the counter cannot ask its Bitcoin node; see the counter's log")
)

// answer returns the weights of a block in the JSON that members read. It stores the first answer before it returns
// it, so all members get the same bytes, whatever happens to the log or the window later.
func (c *Counter) answer(ctx context.Context, hash chainhash.Hash) ([]byte, error) {
	if stored, err := c.stored(hash); stored != nil || err != nil {
		return stored, err
	}
	// The node comes first. Otherwise a miner could fill the disk with an answer for each of its shares.
	block, err := c.cfg.Block(ctx, hash)
	if err != nil && !errors.Is(err, chain.ErrNotFound) {
		c.cfg.Log.Warn("the Bitcoin node has not returned a block", "block", hash, "err", err)
		return nil, errNode
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		return nil, cmp.Or(c.problem, errUnknown)
	}
	if stored, err := c.stored(hash); stored != nil || err != nil { // The members ask at the same time.
		return stored, err
	}
	if err := c.follow(ctx); err != nil {
		return nil, err
	}
	position, err := c.find(hash)
	if err != nil {
		return nil, err
	}
	w := c.window
	if err := w.moveTo(&c.journal, position+1); err != nil {
		return nil, err
	}
	return c.store(hash, block.Transactions[0], c.byAddress(&w, maxWeights))
}

// byAddress adds up a window's work by address, and keeps at most limit of the largest sums. The logins that cannot be
// paid share the row "". So no miner can make an answer too large for the members, with long logins or with many.
func (c *Counter) byAddress(w *window, limit int) map[string]uint64 {
	weights := make(map[string]uint64)
	for login, work := range w.weights {
		weights[c.logins[login].address] += uint64(work)
	}
	if excess := len(weights) - limit; excess > 0 {
		byWork := func(a, b string) int { return cmp.Or(cmp.Compare(weights[a], weights[b]), cmp.Compare(a, b)) }
		for _, address := range slices.SortedFunc(maps.Keys(weights), byWork)[:excess] {
			delete(weights, address)
		}
	}
	return weights
}

func (c *Counter) stored(hash chainhash.Hash) (answer []byte, err error) {
	err = c.db.View(func(tx *bbolt.Tx) error {
		answer = bytes.Clone(tx.Bucket(answersBucket).Get(hash[:]))
		return nil
	})
	return answer, err
}

// find returns the position in the journal of the first share with a hash. A miner can submit a share again.
func (c *Counter) find(hash chainhash.Hash) (int64, error) {
	text, tag := hash.String(), tagOf(hash)
	records, position := cursor{journal: &c.journal}, c.journal.Count
	for _, f := range c.files {
		if f.Best > text {
			continue
		}
		for i := f.First; i < min(f.End, position); i++ {
			if records.at(i).tag == tag {
				position = i
			}
		}
	}
	if position == c.journal.Count {
		return 0, cmp.Or(records.err, errUnknown)
	}
	return position, records.err
}

// store saves the answer for a block, and what it gives each miner. ckpool pays its btcaddress in the first output of
// the coinbase and pays no miner directly, so any other output is a fee.
func (c *Counter) store(hash chainhash.Hash, coinbase *wire.MsgTx, weights map[string]uint64) ([]byte, error) {
	height, err := blockchain.ExtractCoinbaseHeight(btcutil.NewTx(coinbase))
	if err != nil {
		return nil, err
	}
	fees := []map[string]any{}
	for _, out := range coinbase.TxOut[1:] {
		if address, err := bitcoin.EncodeAddress(c.cfg.Network, out.PkScript); err == nil {
			fees = append(fees, map[string]any{"address": address, "sat": out.Value})
		}
	}
	answer, err := json.Marshal(map[string]any{"version": 1, "block": hash.String(), "fees": fees, "weights": weights})
	if err != nil {
		return nil, err
	}
	table, err := pool.Reward{Network: c.cfg.Network, Outputs: coinbase.TxOut[:1]}.Credit(pool.Shares{Weights: weights})
	if err != nil {
		return nil, err
	}
	err = c.db.Update(func(tx *bbolt.Tx) error {
		rows, err := tx.Bucket(rewardsBucket).CreateBucket(append(bigEndian(uint64(height)), hash[:]...))
		if err != nil {
			return err
		}
		for _, a := range table {
			if err := rows.Put(a.ID.Script(), bigEndian(uint64(a.Amount))); err != nil {
				return err
			}
		}
		return tx.Bucket(answersBucket).Put(hash[:], answer)
	})
	if err != nil {
		return nil, err
	}
	c.cfg.Log.Info("the weights of a block are stored", "height", height, "block", hash, "miners", len(table))
	return answer, nil
}
