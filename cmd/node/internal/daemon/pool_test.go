package daemon

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/test/testutil/kit"
	"github.com/frostfed/frostfed/test/testutil/must"
)

func TestHungAddressFileIsLoggedAndDoesNotBlockShutdown(t *testing.T) {
	t.Parallel()
	options := Options{File: config.Default("regtest")}
	options.File.Pool.AddressFile = filepath.Join(kit.HungDrive(t), "address.json")
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	log := must.Get(os.Create(filepath.Join(t.TempDir(), "log")))
	defer log.Close()

	stop := must.Get(PublishPool(t.Context(), c.Member("member1"), options, slog.New(slog.NewTextHandler(log, nil))))
	defer stop() // HungDrive fails the test if this blocks.

	kit.Eventually(t, "the problem is logged", func(context.Context) error {
		if !bytes.Contains(must.Get(os.ReadFile(log.Name())), []byte("pool.address_file")) {
			return errors.New("the log doesn't mention pool.address_file")
		}
		return nil
	})
}

func TestAddressFileSymlinkIsReported(t *testing.T) {
	link := filepath.Join(t.TempDir(), "address.json")
	must.Do(t, os.Symlink(filepath.Join(t.TempDir(), "target.json"), link))

	if err := writeAddressFile(link, "regtest", "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", ""); err == nil {
		t.Error("writeAddressFile succeeded, but the link's target is stale")
	}
	if _, err := os.Readlink(link); err != nil {
		t.Errorf("the link was replaced: %v", err)
	}
}
