package funds_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// waitTimeout is the timeout for calls that are expected to succeed.
const waitTimeout = 2 * time.Minute

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	t.Cleanup(cancel)
	return ctx
}

func wantError(t *testing.T, action string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: error = %v, want %v", action, got, want)
	}
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %v, want %v", what, got, want)
	}
}

// anyoneCanSpend is an OP_TRUE script that receives the rewards of blocks mined directly by a test.
var anyoneCanSpend = []byte{0x51}

// newMember creates a data directory for a member that isn't part of a cluster.
func newMember(t *testing.T, name, refundAddress string) (frostfed.Config, frostfed.Card) {
	t.Helper()
	cfg := frostfed.Config{
		Dir:        filepath.Join(t.TempDir(), name),
		Passphrase: []byte("only for tests"),
		WorkFactor: 10,
		Listen:     []string{"/ip4/127.0.0.1/tcp/0"},
		Funds:      funds.New(funds.Config{RefundAddress: refundAddress}),
	}
	card, err := frostfed.Init(cfg, name)
	must.Succeed(t, "Init "+name, err)
	return cfg, card
}

func withFunds(cfg frostfed.Config, fundsCfg funds.Config) frostfed.Config {
	cfg.Funds = funds.New(fundsCfg)
	return cfg
}

func errorOf[T any](_ T, err error) error { return err }
