package verify_test

import (
	"crypto/ed25519"
	"errors"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/verify"
)

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: error = %v, want %v", what, got, want)
	}
}

func TestSignaturesOfOtherLibrariesVerifyOnlyForTheirMessage(t *testing.T) {
	message, other := chainhash.HashB([]byte("a")), chainhash.HashB([]byte("b"))
	secp, _ := btcec.PrivKeyFromBytes(other)
	edwards := ed25519.NewKeyFromSeed(other)

	tests := map[string]struct{ key, signature []byte }{
		"bitcoin": {schnorr.SerializePubKey(secp.PubKey()), must.Get(schnorr.Sign(secp, message)).Serialize()},
		"ed25519": {edwards.Public().(ed25519.PublicKey), ed25519.Sign(edwards, message)},
	}
	for suite, c := range tests {
		wantError(t, suite, verify.Signature(suite, c.key, message, c.signature), nil)
		wantError(t, suite+", another message", verify.Signature(suite, c.key, other, c.signature), verify.ErrSignature)
		wantError(t, suite+", bad key", verify.Signature(suite, c.key[1:], message, c.signature), verify.ErrSignature)
		wantError(t, suite+", no signature", verify.Signature(suite, c.key, message, nil), verify.ErrSignature)
	}
}
