package sharelog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"go.etcd.io/bbolt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/pool"
)

// maxWeights limits the number of miners in an answer. Rows are under 100 bytes, and members read at most 200 MiB.
const maxWeights = 2_000_000

// answer returns a block's weights as the JSON that members fetch. It only returns what a poll has stored, so every
// member gets the same bytes, and requests never call the Bitcoin node or read the log.
func (t *Tracker) answer(hash chainhash.Hash) ([]byte, error) {
	if stored, err := t.loadAnswer(hash); stored != nil || err != nil {
		return stored, public(err)
	}
	if problem := t.shown.Load().Problem; problem != nil {
		return nil, problem
	}
	return nil, errUnknown
}

// byAddress totals the window's work by address and keeps the largest totals, up to limit. Logins that can't be paid
// share the "" row. This stops a miner from using long or numerous logins to make an answer too large for the members.
// The work of addresses beyond the limit goes in that row too, so that the members report it as redistributed.
func (t *Tracker) byAddress(limit int) map[string]uint64 {
	weights := make(map[string]uint64)
	for login, work := range t.window.sums {
		weights[t.payee(login)] += uint64(work)
	}
	unpaid := weights[""]
	delete(weights, "")

	if excess := len(weights) - limit; excess > 0 {
		byWork := func(a, b string) int {
			return cmp.Or(cmp.Compare(weights[a], weights[b]), cmp.Compare(a, b))
		}
		for _, address := range slices.SortedFunc(maps.Keys(weights), byWork)[:excess] {
			unpaid += weights[address]
			delete(weights, address)
		}
	}
	if unpaid > 0 {
		weights[""] = unpaid
	}
	return weights
}

// loadAnswer returns a block's answer from the database, or nil if there isn't one.
func (t *Tracker) loadAnswer(hash chainhash.Hash) ([]byte, error) {
	var answer []byte
	err := t.db.View(func(tx *bbolt.Tx) error {
		answer = bytes.Clone(tx.Bucket(answersBucket).Get(hash[:]))
		return nil
	})
	return answer, err
}

// storeAnswer saves a block's answer and the amount each miner earns from it. ckpool pays its btcaddress in the first
// coinbase output and doesn't pay miners directly, so any other output is a fee.
func (t *Tracker) storeAnswer(
	height int32, hash chainhash.Hash, coinbase *wire.MsgTx, weights map[string]uint64,
) error {
	fees := []map[string]any{}
	for _, out := range coinbase.TxOut[1:] {
		if address, err := bitcoin.EncodeAddress(t.cfg.Network, out.PkScript); err == nil {
			fees = append(fees, map[string]any{"address": address, "sat": out.Value})
		}
	}
	answer, err := json.Marshal(map[string]any{"version": 1, "block": hash.String(), "fees": fees, "weights": weights})
	if err != nil {
		return err
	}

	poolReward := pool.Reward{Network: t.cfg.Network, Outputs: coinbase.TxOut[:1]}
	split, err := poolReward.Credit(pool.Shares{Weights: weights})
	if err != nil {
		// Store the answer anyway. The members will report the same error, and their operators can supply a balance
		// table.
		t.cfg.Log.Warn("block weights don't pay any miner", "height", height, "err", err)
	}

	err = t.db.Update(func(tx *bbolt.Tx) error {
		rows, err := tx.Bucket(rewardsBucket).CreateBucket(rewardKey(height, hash))
		if err != nil {
			return err
		}
		for _, a := range split.Balances {
			if err := rows.Put(a.ID.Script(), bigEndian(uint64(a.Amount))); err != nil {
				return err
			}
		}
		return tx.Bucket(answersBucket).Put(hash[:], answer)
	})
	if err != nil {
		return err
	}

	t.cfg.Log.Info("stored block weights", "height", height, "block", hash, "miners", len(split.Balances))
	return nil
}
