package compat

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/release"
	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/datadir/recoveryfile"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var record = flag.Bool("record", false, "record the directory of this version in testdata")

// A sharedNode is one regtest node that all members use.
type sharedNode struct{ *regtest.Chain }

func (n sharedNode) Backend(string) chain.Backend { return n.Chain }

func TestRecordThisRelease(t *testing.T) {
	if !*record {
		t.Skip("records fixtures only with -record")
	}
	out := filepath.Join("testdata", "v"+release.Version)
	// Only the directory of a development version or release candidate is replaced. For a release, Mkdir fails.
	prereleases, err := filepath.Glob("testdata/v*-*")
	must.Succeed(t, "list the pre-releases", err)
	for _, dir := range prereleases {
		must.Succeed(t, "remove "+dir, os.RemoveAll(dir))
	}
	must.Succeed(t, "create the release's directory", os.Mkdir(out, 0o755))
	write := func(name string, data []byte) {
		path := filepath.Join(out, name)
		must.Succeed(t, "make the directory of "+name, os.MkdirAll(filepath.Dir(path), 0o755))
		must.Succeed(t, "write "+name, os.WriteFile(path, data, 0o644))
	}

	dir := t.TempDir()
	text, err := json.MarshalIndent(runFederation(t, dir), "", "  ")
	must.Succeed(t, "encode the facts", err)
	write("facts.json", append(text, '\n'))

	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	must.Succeed(t, "pack the federation", errors.Join(w.AddFS(os.DirFS(dir)), w.Close()))
	write("federation.zip", archive.Bytes())

	member := filepath.Join(dir, "member2")
	_, err = backup.Create(member, filepath.Join(out, "member2.backup"), []byte(passphrase), keystore.WorkFast)
	must.Succeed(t, "create the backup", err)
	write("recovery.json", read(t, filepath.Join(member, recoveryfile.Name)))
	write("config.toml", defaultSettings(t))
	for name, encodings := range wireEncodings(t) {
		write(filepath.Join("wire", name), []byte(encodings))
	}
}

// runFederation runs a federation in dir through a history that uses every module, and stops it in the middle of a
// payout.
func runFederation(t *testing.T, dir string) facts {
	ctx := withTimeout(t)
	node, err := regtest.Open(filepath.Join(dir, "chain"))
	must.Succeed(t, "open the chain", err)
	c := frostfedtest.NewCluster(t, 4, frostfedtest.WithDir(dir), frostfedtest.WithChain(sharedNode{node}),
		frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000)), frostfedtest.WithPool(funds.DefaultPoolTerms()))
	appKey := c.EnsureKey(keyName, frostfed.WithSuite(frostfed.Ed25519)).PublicKey()
	c.Replace("member1")
	for range 3 {
		c.Fund(10_000_000)
	}
	c.Pay(order("confirmed before the release", firstPayee))
	c.MineReward(map[string]uint64{firstPayee: 1})
	c.Mine(6)
	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		_, err := funds.WalletOf(m).Pay(ctx, order(openPayoutID, openPayee))
		return err
	})
	c.AwaitBroadcast()

	status, err := c.Member("member2").Status(ctx)
	must.Succeed(t, "read the status", err)
	recorded := facts{
		Federation:     status.Federation.String(),
		Members:        c.Names(),
		ApplicationKey: appKey,
		Ledger:         ledger(ctx, t, c.Member("member2")),
	}
	for _, name := range c.Names() {
		c.Stop(name)
	}
	must.Succeed(t, "close the chain", node.Close())
	must.Succeed(t, "remove the former member", os.RemoveAll(filepath.Join(dir, "member1")))
	return recorded
}

// defaultSettings returns the file that 'frostfed init' writes. The tests in the CLI's config package load it.
func defaultSettings(t *testing.T) []byte {
	dir, secret := filepath.Join(t.TempDir(), "member"), filepath.Join(t.TempDir(), "passphrase")
	must.Succeed(t, "write the passphrase", os.WriteFile(secret, []byte("only for the fixtures"), 0o600))
	cmd := exec.Command("go", "run", "../../cmd/node", "init", "--name=member", "--network=regtest", "--work-factor=10")
	cmd.Env = append(os.Environ(), "FROSTFED_DIR="+dir, "FROSTFED_PASSPHRASE_FILE="+secret)
	out, err := cmd.CombinedOutput()
	must.Succeed(t, "frostfed init: "+string(out), err)
	return read(t, filepath.Join(dir, "config.toml"))
}
