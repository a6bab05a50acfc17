package sharelog

import (
	"encoding/binary"
	"errors"

	"github.com/btcsuite/btcd/chainhash/v2"
	"go.etcd.io/bbolt"
)

// isOrphan reports whether the block with a key of rewardsBucket has left the best chain.
func isOrphan(tx *bbolt.Tx, key []byte) bool { return tx.Bucket(orphansBucket).Get(key) != nil }

// markOrphans compares the rewards with c.blocks. It stores the result, because c.blocks forgets a height once its
// files are deleted.
func (c *Counter) markOrphans() error {
	if len(c.files) == 0 {
		return nil
	}
	changed := make(map[string]chainhash.Hash) // the best block at the height of each reward with a wrong mark
	err := c.db.View(func(tx *bbolt.Tx) error {
		rewards := tx.Bucket(rewardsBucket).Cursor()
		for key, _ := rewards.Seek(bigEndian(uint64(c.files[0].Height))); key != nil; key, _ = rewards.Next() {
			best := c.blocks[int32(binary.BigEndian.Uint64(key))]
			if best != (chainhash.Hash{}) && isOrphan(tx, key) == (best == chainhash.Hash(key[8:])) {
				changed[string(key)] = best
			}
		}
		return nil
	})
	if err != nil || len(changed) == 0 {
		return err
	}
	return c.db.Update(func(tx *bbolt.Tx) (err error) {
		for key, best := range changed {
			if isOrphan(tx, []byte(key)) {
				err = errors.Join(err, tx.Bucket(orphansBucket).Delete([]byte(key)))
			} else {
				err = errors.Join(err, tx.Bucket(orphansBucket).Put([]byte(key), best[:]))
			}
		}
		return err
	})
}
