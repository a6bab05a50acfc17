package verify_test

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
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

func TestUnsupportedMessageSignatureIsNotCalledInvalid(t *testing.T) {
	const (
		p2pkh  = "mipcBbFg9gMiCh81Kj8tqqdgoZub1ZJRfn"
		p2wpkh = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	)
	legacy := func(header byte) string {
		return base64.StdEncoding.EncodeToString(append([]byte{header}, make([]byte, 64)...))
	}
	witness := bitcoin.EncodeBIP322([64]byte{})
	tests := []struct {
		address, signature string
		isSupported        bool
	}{
		{p2pkh, legacy(27), false},
		{p2wpkh, legacy(42), false},
		{p2pkh, witness, false},
		{p2wpkh, "fulAA==", false},
		{p2wpkh, "pofAA==", false},
		{p2wpkh, witness, true},
		{p2wpkh, "nonsense", true},
	}

	for _, test := range tests {
		err := verify.Message(test.address, nil, test.signature)
		isInvalid := errors.Is(err, verify.ErrSignature)
		if isInvalid != test.isSupported || errors.Is(err, errors.ErrUnsupported) == isInvalid {
			t.Errorf("%+v: error = %v, want ErrSignature if it's supported, and otherwise ErrUnsupported", test, err)
		}
	}
}
