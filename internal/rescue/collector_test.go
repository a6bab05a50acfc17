package rescue

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcutil/v2/hdkeychain"
)

func shareAll(folder Folder, c *Collector, names ...string) {
	for _, name := range names {
		must(folder.Share(federation(), operator(name), c.Recipient()))
	}
}

// collectAll returns the private keys of the test federation.
func collectAll(t *testing.T) []*PrivateKey {
	folder, c := Folder(t.TempDir()), must(federation().NewCollector(everybody()))
	shareAll(folder, c, "alice", "bob", "carol", "erin")
	return must(c.Collect(t.Context(), folder, func(waiting []*FileError) { t.Fatalf("waiting for %v", waiting) }))
}

// This tests rule X7.
func TestTheExportedKeysAreThoseOfTheAddresses(t *testing.T) {
	keys := collectAll(t)
	if len(keys) != len(federation().Keys) {
		t.Fatalf("%d keys are reconstructed, want %d", len(keys), len(federation().Keys))
	}
	parities := make(map[byte]bool)
	for _, key := range keys {
		public := must(must(hdkeychain.NewKeyFromString(key.Xprv(key.Key.ChainCode))).Neuter())
		if got, want := public.String(), key.Key.root.Xpub(); got != want {
			t.Errorf("the xprv of %s belongs to %s, want %s", key.Key.Name, got, want)
		}
		parities[key.Key.Public[0]] = true
	}
	if len(parities) != 2 {
		t.Error("the test needs keys of both parities")
	}
}

// This tests rule X7.
func TestTheCollectorNamesBadSharesAndOutlastsThem(t *testing.T) {
	t.Parallel()
	before, _ := federations()
	folder, c := Folder(t.TempDir()), must(federation().NewCollector(secondCommittee))
	if len(c.LeftOut) != 1 || !strings.Contains(c.LeftOut[0].Error(), "treasury/1 (retired) needs 3 of") {
		t.Errorf("the collector leaves out %v, want the retired key", c.LeftOut)
	}
	var keys []*PrivateKey
	p := start(t, func(ctx context.Context, progress Progress) (err error) {
		keys, err = c.Collect(ctx, folder, progress)
		return err
	})
	p.awaitReason("frank", ErrMissing)
	shareAll(folder, must(federation().NewCollector(trio)), "alice")
	p.awaitReason("alice", ErrStale)
	must(folder.Share(before, must(before.Operator(seedOf("alice"))), c.Recipient()))
	p.awaitReason("alice", ErrShare)

	faulty := operator("bob")
	faulty.shares[federation().Keys[currentKey].Public][31] ^= 1
	must(folder.Share(federation(), faulty, c.Recipient()))
	p.awaitReason("bob", ErrShare)
	folder.put("shares.frank", must(folder.read("shares.bob")))
	p.awaitReason("frank", ErrForged)

	shareAll(folder, c, "alice", "erin", "frank")
	if p.awaitSuccess(); len(keys) != 2 {
		t.Errorf("%d keys are reconstructed without bob, want 2", len(keys))
	}
	for _, share := range operator("erin").shares {
		if bytes.Contains(must(folder.read("shares.erin")), share) {
			t.Error("a share file holds a share in the clear")
		}
	}
}

func TestACollectorNeedsAThresholdOfOperators(t *testing.T) {
	if _, err := federation().NewCollector(trio[:2]); !errors.Is(err, ErrSigners) {
		t.Errorf("a collector for two operators: got %v, want %v", err, ErrSigners)
	}
}
