package poolnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/pool"
)

// Folder returns the source that reads the file HASH.json or HASH.csv of a block from a folder, which must exist.
func Folder(dir string) (Source, error) {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return nil, hint.Add(fmt.Errorf("there is no folder %q for the pool's weights", dir),
			"create it, or correct pool.folder")
	}
	return func(_ context.Context, block chainhash.Hash) (pool.Shares, error) {
		for _, ending := range []string{".json", ".csv"} {
			name := filepath.Join(dir, block.String()+ending)
			data, err := durable.Read(name, maxAnswer)
			if errors.Is(err, os.ErrNotExist) {
				continue
			}
			if err != nil {
				return pool.Shares{}, err
			}
			shares, err := sharesOf(block, data)
			if err != nil {
				return pool.Shares{}, fmt.Errorf("%s: %w", name, err)
			}
			return shares, nil
		}
		return pool.Shares{}, fmt.Errorf("%w: %s has no file %v.json or .csv", ErrNotYet, dir, block)
	}, nil
}
