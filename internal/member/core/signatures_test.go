package core

import (
	"crypto/ed25519"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

func TestSignatureIsVerifiedOnceAndVouchesForNothingElse(t *testing.T) {
	identity := ed25519.NewKeyFromSeed(make([]byte, 32))
	checks := 0
	c := signatureCache{self: protocols.IDOf(identity.Public().(ed25519.PublicKey)), identity: identity}
	c.check = func(signer protocols.NodeID, preimage, signature []byte) bool {
		checks++
		return protocols.VerifyIdentity(signer, preimage, signature)
	}
	a, b := []byte("a"), []byte("b")
	own, _ := c.sign(a)

	for range 2 {
		if !c.verify(c.self, a, own[:]) {
			t.Fatal("the signature that the cache has made is refused")
		}
		if !c.verify(c.self, b, ed25519.Sign(identity, b)) {
			t.Fatal("a valid signature is refused")
		}
		if checks != 1 {
			t.Fatalf("there were %d checks, want 1", checks)
		}
	}

	for range 2 {
		if c.verify("other", a, own[:]) {
			t.Error("another signer is accepted")
		}
		if c.verify(c.self, b, own[:]) {
			t.Error("another preimage is accepted")
		}
		if c.verify(c.self, a, own[1:]) {
			t.Error("another signature is accepted")
		}
	}

	for i := range maxKnownSignatures {
		c.add(signedBytes{signature: fmt.Sprint(i)})
	}
	if len(c.valid) > maxKnownSignatures {
		t.Errorf("the cache holds %d signatures, want at most %d", len(c.valid), maxKnownSignatures)
	}
}
