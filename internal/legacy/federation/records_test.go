//go:build legacy

package federation

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/drive"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// Older versions kept certificates without their first block. People learn that another version has to read them.
func TestOlderPoolRecords(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	w.reward(1_000_000, func(int) pool.Weights { return workers(10) }, 0, 1)
	certificates := w.cores[0].PoolCertificates()
	if len(certificates) != 1 {
		t.Fatalf("%d certificates", len(certificates))
	}
	named, older := slices.Concat(certificates[0].Signer[:], certificates[0].Key[:]), make(drive.Disk)
	for key, value := range w.Nodes[0].Disk {
		if i := bytes.Index(value, named); i >= 0 && strings.HasPrefix(key, logPrefix+"/") {
			i += len(named)
			value = slices.Delete(slices.Clone(value), i, i+4)
		}
		older[key] = value
	}
	if _, _, err := Restore(w.Now, w.configs[0], older.Records()); !errors.Is(err, ErrRecords) {
		t.Errorf("an older certificate: %v", err)
	}
}
