package funds_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/test/testutil/must"
)

// patience limits the calls that must succeed.
const patience = 2 * time.Minute

func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func wantError(t *testing.T, action string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: error = %v, want %v", action, got, want)
	}
}

// newMember makes the data folder of a member outside a cluster.
func newMember(t *testing.T, name, refundAddress string) (frostfed.Config, frostfed.Card) {
	t.Helper()
	cfg := frostfed.Config{Dir: filepath.Join(t.TempDir(), name), Passphrase: []byte("only for tests"), WorkFactor: 10}
	cfg.Listen, cfg.Funds = []string{"/ip4/127.0.0.1/tcp/0"}, funds.New(funds.Config{RefundAddress: refundAddress})
	card, err := frostfed.Init(cfg, name)
	must.Succeed(t, "Init "+name, err)
	return cfg, card
}

func withFunds(cfg frostfed.Config, money funds.Config) frostfed.Config {
	cfg.Funds = funds.New(money)
	return cfg
}
