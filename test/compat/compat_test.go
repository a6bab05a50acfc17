package compat

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
)

// The members start from a release's data directories. They must keep their ledger and keys, finish the open payout and
// make a new one.
func TestDataDirsOfEveryReleaseKeepSigningAndPaying(t *testing.T) {
	eachRelease(t, func(t *testing.T, fixture string, want facts) {
		ctx := withTimeout(t)
		dir := unpack(t, filepath.Join(fixture, "federation.zip"))
		node, err := regtest.Open(filepath.Join(dir, "chain"))
		must.Succeed(t, "open the chain", err)
		t.Cleanup(func() { must.Succeed(t, "close the chain", node.Close()) })

		members := start(t, dir, want.Members, node)
		for _, m := range members {
			status, err := m.Await(ctx, func(s frostfed.Status) bool { return s.CaughtUp })
			must.Succeed(t, "wait until a member is ready", err)
			if status.Federation.String() != want.Federation {
				t.Fatalf("federation = %s, want %s", status.Federation.String(), want.Federation)
			}
		}
		if got := ledger(ctx, t, members[0]); !slices.Equal(got[:min(len(got), len(want.Ledger))], want.Ledger) {
			t.Errorf("ledger = %v, want it to begin with %v", got, want.Ledger)
		}

		key, err := members[0].EnsureKey(ctx, keyName, frostfed.WithSuite(frostfed.Ed25519))
		must.Succeed(t, "look up the application key", err)
		message := []byte("signed by a later release")
		signature, err := key.Sign(ctx, message)
		must.Succeed(t, "sign", err)
		if !ed25519.Verify(want.ApplicationKey, message, signature) {
			t.Error("the signature is not valid under the release's public key")
		}

		blocks := confirm(ctx, t, members[0], node, openPayoutID)
		var wg sync.WaitGroup
		for _, m := range members {
			wg.Go(func() {
				if _, err := funds.WalletOf(m).Pay(ctx, order("later", laterPayee)); err != nil {
					t.Errorf("approve a new payout: %v", err)
				}
			})
		}
		wg.Wait()
		blocks = append(blocks, confirm(ctx, t, members[0], node, "later")...)
		for _, payee := range []string{openPayee, laterPayee} {
			if got := paidTo(t, node, blocks, payee); got != payeeAmount {
				t.Errorf("the chain paid %d sat to %s, want %d", got, payee, payeeAmount)
			}
		}
	})
}

func TestBackupsAndRecoveryFilesOfEveryReleaseOpenTheShares(t *testing.T) {
	eachRelease(t, func(t *testing.T, fixture string, want facts) {
		file, err := recovery.Parse(read(t, filepath.Join(fixture, "recovery.json")))
		must.Succeed(t, "parse the recovery file", err)
		if _, ok := file.Key(want.ApplicationKey); !ok || file.BondFederation() == nil {
			t.Errorf("recovery file is missing application key %s or the bonds",
				hex.EncodeToString(want.ApplicationKey))
		}

		b, err := backup.Open(filepath.Join(fixture, "member2.backup"), []byte(passphrase))
		must.Succeed(t, "open the backup", err)
		must.Succeed(t, "combine the backup with the recovery file", b.Update(filepath.Join(fixture, "recovery.json")))
		keys, err := b.Check()
		must.Succeed(t, "verify the shares", err)
		if len(keys) != len(file.Keys) {
			t.Errorf("the backup decrypted shares of %d keys, want all %d", len(keys), len(file.Keys))
		}
		target := filepath.Join(t.TempDir(), "member")
		must.Succeed(t, "restore", b.Restore(target, []byte(passphrase), keystore.WorkFast))
	})
}

// The codecs are private, so each package checks its own against a golden file (see package wireformat). This test
// requires that every release's files are still among those golden files. A release that changes a message must
// therefore keep the old encoding alongside the new one.
func TestWireMessagesOfEveryReleaseAreStillSupported(t *testing.T) {
	current := slices.Collect(maps.Values(wireEncodings(t)))
	eachRelease(t, func(t *testing.T, fixture string, _ facts) {
		paths, err := filepath.Glob(filepath.Join(fixture, "wire", "*.txt"))
		if err != nil || len(paths) == 0 {
			t.Fatalf("found no wire messages in %s (error: %v)", fixture, err)
		}
		for _, path := range paths {
			if !slices.Contains(current, string(read(t, path))) {
				t.Errorf("no package tests its codec against the messages in %s", path)
			}
		}
	})
}

// unpack extracts an archive into a new directory, with the private file modes that a node requires.
func unpack(t *testing.T, path string) (dir string) {
	archive, err := zip.OpenReader(path)
	must.Succeed(t, "open the archive", err)
	defer archive.Close()
	dir = t.TempDir()
	must.Succeed(t, "extract the archive", os.CopyFS(dir, archive))
	must.Succeed(t, "set the file modes", filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return os.Chmod(path, 0o700)
		}
		return os.Chmod(path, 0o600)
	}))
	return dir
}

// start opens the members whose data directories are in dir.
func start(t *testing.T, dir string, names []string, node *regtest.Chain) (members []*frostfed.Member) {
	shares := func(context.Context, chainhash.Hash) (pool.Shares, error) {
		return pool.Shares{Weights: map[string]uint64{firstPayee: 1}}, nil
	}
	var seeds []string
	for _, name := range names {
		m, err := frostfed.Open(t.Context(), frostfed.Config{
			Dir: filepath.Join(dir, name), Passphrase: []byte(passphrase),
			Listen:    []string{"/ip4/127.0.0.1/tcp/0"},
			Seeds:     seeds,
			Validator: func(context.Context, frostfed.Request) error { return nil },
			Funds:     funds.New(funds.Config{Chain: node, Pool: funds.PoolConfig{Shares: shares}}),
		})
		must.Succeed(t, "open "+name, err)
		t.Cleanup(func() { must.Succeed(t, "close "+name, m.Close()) })
		members, seeds = append(members, m), append(seeds, m.Addrs()...)
	}
	return members
}

func mine(t *testing.T, node *regtest.Chain, count int) []chainhash.Hash {
	t.Helper()
	blocks, err := node.Mine(count, []byte{txscript.OP_TRUE})
	must.Succeed(t, "mine", err)
	return blocks
}

// confirm mines whenever the mempool has a federation transaction, until the payout is confirmed. It returns the new
// blocks.
func confirm(
	ctx context.Context, t *testing.T, m *frostfed.Member, node *regtest.Chain, payoutID string,
) (blocks []chainhash.Hash) {
	t.Helper()
	for {
		payout, err := funds.WalletOf(m).Payout(t.Context(), payoutID)
		txs, listErr := funds.WalletOf(m).Unconfirmed(t.Context())
		must.Succeed(t, "read the payout", errors.Join(err, listErr))
		if payout.State != funds.PayoutQueued && payout.State != funds.PayoutPaying {
			return blocks
		}
		for _, tx := range txs {
			if node.Pending(tx.TxHash()) {
				blocks = append(blocks, mine(t, node, 1)...)
			}
		}
		if !repeat.Pause(ctx, 20*time.Millisecond) {
			status, _ := m.Status(t.Context()) // only used in the failure message
			t.Fatalf("payout %q is %s, want it confirmed (waits: %v)", payoutID, payout.State, status.Waits)
		}
	}
}

// paidTo returns how many satoshis the blocks pay to an address.
func paidTo(t *testing.T, node *regtest.Chain, blocks []chainhash.Hash, address string) (sum int64) {
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
	must.Succeed(t, "parse the address", err)
	for _, hash := range blocks {
		block, err := node.Block(t.Context(), hash)
		must.Succeed(t, "read a block", err)
		for _, tx := range block.Transactions {
			for _, out := range tx.TxOut {
				if bytes.Equal(out.PkScript, script) {
					sum += out.Value
				}
			}
		}
	}
	return sum
}
