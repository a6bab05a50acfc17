package daemon

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// If the daemon didn't consult its validator program, it would approve sweeps and paydays unchecked and leave the rest
// to its operator.
func TestConfiguredValidatorDecidesRequestsAndSpends(t *testing.T) {
	level.Need(t, level.CI)
	dir := must.Get(os.MkdirTemp("", "")) // t.TempDir is too long for a socket path
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithDir(dir), frostfedtest.WithBitcoin(), libtest.Allow("rest"))
	key := c.EnsureKey("k")

	// member2 comes back as a daemon whose validator program refuses everything.
	c.Stop("member2")
	cfg := c.Config("member2")
	f := config.Default("regtest")
	f.Listen = cfg.Listen
	f.Seeds = cfg.Seeds
	f.Chain.URL = chaintest.Serve(t, c.Regtest())
	f.Policy.Validator = []string{"/bin/sh", "-c", `echo '{"allow":false}'`}
	f.Policy.ValidatorSpends = true
	f.Policy.Allow = cfg.Allow

	ctx, stop := context.WithTimeout(t.Context(), kit.WaitTimeout)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		defer stop()
		env := Env{Log: slog.New(slog.DiscardHandler), Level: new(slog.LevelVar), Stop: func(error) { stop() }}
		env.Systemd.Env = func(string) string { return "" }
		if err := Run(ctx, env, Options{Dir: cfg.Dir, File: f, Passphrase: cfg.Passphrase}); err != nil {
			t.Errorf("Run: %v", err)
		}
	})

	if _, err := key.Sign(ctx, make([]byte, 32)); !errors.Is(err, frostfed.ErrRefused) {
		t.Errorf("Sign = %v, want the program's refusal", err)
	}
	order := funds.PayoutOrder{PayoutID: "all", Rest: "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"}
	if _, err := funds.WalletOf(c.Member("member1")).Pay(ctx, order); !errors.Is(err, frostfed.ErrRefused) {
		t.Errorf("Pay = %v, want the program's refusal", err)
	}
}
