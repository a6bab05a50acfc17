package verify

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/rfc9591"
)

// ErrSignature means that a signature isn't valid for the given key and message.
var ErrSignature = errors.New("the signature is not valid")

// Signature verifies a signature over a raw message, without adding a prefix or hashing it first. suite is either
// "bitcoin", for BIP 340 with a 32-byte message, or an RFC 9591 ciphersuite: "ed25519", "ristretto255", "p256" or
// "secp256k1".
func Signature(suite string, publicKey, message, signature []byte) error {
	if suite == "bitcoin" {
		return bip340(publicKey, message, signature)
	}

	s, err := rfc9591.ParseSuite(suite)
	if err != nil {
		return err
	}
	if len(publicKey) != s.PublicKeySize() {
		return fmt.Errorf("%w: the key is %d bytes, expected %d", ErrSignature, len(publicKey), s.PublicKeySize())
	}
	if !rfc9591.Verify(s, publicKey, message, signature) {
		return ErrSignature
	}
	return nil
}

func bip340(publicKey, message, signature []byte) error {
	if len(message) != 32 {
		return fmt.Errorf("%w: the message is %d bytes, expected 32", ErrSignature, len(message))
	}
	key, err := schnorr.ParsePubKey(publicKey)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSignature, err)
	}
	parsed, err := schnorr.ParseSignature(signature)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSignature, err)
	}
	if !parsed.Verify(message, key) {
		return ErrSignature
	}
	return nil
}

// Message verifies a BIP 322 "simple" signature, with or without the "smp" prefix, for an address on any network. It
// supports Taproot key paths, P2WPKH and P2WSH multisig. Other kinds of signature may be valid, so their error wraps
// [errors.ErrUnsupported] instead of [ErrSignature].
func Message(address string, message []byte, signature string) error {
	for _, network := range []bitcoin.Network{bitcoin.Mainnet, bitcoin.Signet, bitcoin.Regtest} {
		script, ok := bitcoin.TryParseAddress(network, address) // signet and the testnets share an address format
		if !ok {
			continue
		}
		err := bitcoin.VerifyBIP322(script, message, signature)
		if err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return fmt.Errorf("%w: %w", ErrSignature, err)
		}
		return err
	}
	return fmt.Errorf("%w: %q", bitcoin.ErrAddress, address)
}
