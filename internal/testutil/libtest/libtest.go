// Package libtest has helpers for testing the frostfed package through its public API.
package libtest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// waitTimeout is the timeout for calls that should succeed.
const waitTimeout = 2 * time.Minute

// Context returns a context that is canceled when the test ends, or after waitTimeout.
func Context(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	t.Cleanup(cancel)
	return ctx
}

// WantError checks that got wraps want.
func WantError(t *testing.T, action string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: error = %v, want %v", action, got, want)
	}
}

// ErrorOf discards a call's result so that the call can be used in a table of errors.
func ErrorOf(_ any, err error) error { return err }

// NewConfig returns the configuration for a standalone member that approves every request.
func NewConfig(t *testing.T) frostfed.Config {
	return frostfed.Config{
		Dir:        filepath.Join(t.TempDir(), "member"),
		Passphrase: []byte("only for tests"),
		WorkFactor: 10,
		Listen:     []string{"/ip4/127.0.0.1/tcp/0"},
		Validator:  func(context.Context, frostfed.Request) error { return nil },
	}
}

// Allow sets Config.Allow on every member of a cluster.
func Allow(entries ...string) frostfedtest.Option {
	return frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) { cfg.Allow = entries })
}

// InitMembers initializes a data directory for each name.
func InitMembers(t *testing.T, names ...string) ([]frostfed.Config, []frostfed.Card) {
	t.Helper()
	var configs []frostfed.Config
	var cards []frostfed.Card
	for _, name := range names {
		cfg := NewConfig(t)
		card, err := frostfed.Init(cfg, name)
		must.Succeed(t, "Init "+name, err)
		configs = append(configs, cfg)
		cards = append(cards, card)
	}
	return configs, cards
}

// ByCards returns the setup method for a regtest federation of the given founders.
func ByCards(cards ...frostfed.Card) frostfed.SetupMethod {
	return frostfed.ByCards{Name: "test", Network: "regtest", Cards: cards}
}

// Open runs a member until the test ends, using the given members as seed nodes.
func Open(t *testing.T, cfg frostfed.Config, seeds ...*frostfed.Member) *frostfed.Member {
	t.Helper()
	for _, seed := range seeds {
		cfg.Seeds = append(cfg.Seeds, seed.Addrs()...)
	}
	m, err := frostfed.Open(t.Context(), cfg)
	must.Succeed(t, "Open", err)
	t.Cleanup(func() { must.Succeed(t, "Close", m.Close()) })
	return m
}

// Together calls f(0) through f(n-1) concurrently and returns the errors in order.
func Together(n int, f func(i int) error) []error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = f(i) })
	}
	wg.Wait()
	return errs
}

// MakeKey has all members approve a new key, and returns the first member's handle to it.
func MakeKey(t *testing.T, name string, members ...*frostfed.Member) *frostfed.Key {
	t.Helper()
	ctx := Context(t)
	keys := make([]*frostfed.Key, len(members))
	errs := Together(len(members), func(i int) error {
		key, err := members[i].EnsureKey(ctx, name)
		keys[i] = key
		return err
	})
	must.Succeed(t, "EnsureKey", errors.Join(errs...))
	return keys[0]
}

// KeyAt returns m's handle to an existing key.
func KeyAt(t *testing.T, m *frostfed.Member, name string) *frostfed.Key {
	t.Helper()
	key, err := m.Key(Context(t), name)
	must.Succeed(t, "Key", err)
	return key
}

// Hash returns the SHA-256 of text.
func Hash(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:]
}

// Verify checks a BIP 340 signature with btcec.
func Verify(public, message, signature []byte) error {
	key, err := schnorr.ParsePubKey(public)
	if err != nil {
		return err
	}
	parsed, err := schnorr.ParseSignature(signature)
	if err != nil {
		return err
	}
	if !parsed.Verify(message, key) {
		return fmt.Errorf("signature %x of %x does not verify under %x", signature, message, public)
	}
	return nil
}

// SignAndVerify signs the hash of text and verifies the signature against a public key.
func SignAndVerify(t *testing.T, key *frostfed.Key, public []byte, text string, opts ...frostfed.SignOption) []byte {
	t.Helper()
	signature, err := key.Sign(Context(t), Hash(text), opts...)
	must.Succeed(t, "sign "+text, err)
	must.Succeed(t, "verify "+text, Verify(public, Hash(text), signature))
	return signature
}

// NewSpend returns a PSBT that spends a Taproot output with the internal key public, along with that output.
func NewSpend(t *testing.T, public []byte) (*psbt.Packet, *wire.TxOut) {
	t.Helper()
	internal, err := schnorr.ParsePubKey(public)
	must.Succeed(t, "parse the public key", err)
	script, err := txscript.PayToTaprootScript(txscript.ComputeTaprootKeyNoScript(internal))
	must.Succeed(t, "make the script", err)

	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(&wire.OutPoint{Index: 1}, nil, nil))
	tx.AddTxOut(wire.NewTxOut(9_000, script))

	packet, err := psbt.NewFromUnsignedTx(tx)
	must.Succeed(t, "make the PSBT", err)
	packet.Inputs[0].WitnessUtxo = wire.NewTxOut(10_000, script)
	packet.Inputs[0].TaprootInternalKey = public
	return packet, packet.Inputs[0].WitnessUtxo
}

// WantRefusals checks that err contains a RefusedError with exactly these refusals, which must be sorted by member.
func WantRefusals(t *testing.T, err error, want ...frostfed.Refusal) {
	t.Helper()
	refused, ok := errors.AsType[*frostfed.RefusedError](err)
	if !ok {
		t.Fatalf("error = %v, want a RefusedError", err)
	}
	if refused.Request == "" {
		t.Error("the RefusedError has no request ID")
	}

	byMember := func(a, b frostfed.Refusal) int { return strings.Compare(a.Member, b.Member) }
	if got := slices.SortedFunc(slices.Values(refused.Refusals), byMember); !slices.Equal(got, want) {
		t.Errorf("refusals = %+v, want %+v", got, want)
	}
}
