package core

import (
	"crypto/ed25519"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

func TestSignatureIsVerifiedOnceAndVouchesForNothingElse(t *testing.T) {
	identity, checks := ed25519.NewKeyFromSeed(make([]byte, 32)), 0
	c := signatureCache{self: protocols.IDOf(identity.Public().(ed25519.PublicKey)), identity: identity}
	c.check = func(signer protocols.NodeID, preimage, signature []byte) bool {
		checks++
		return protocols.VerifyIdentity(signer, preimage, signature)
	}
	a, b := []byte("a"), []byte("b")
	own, _ := c.sign(a)
	for range 2 {
		if !c.verify(c.self, a, own[:]) || !c.verify(c.self, b, ed25519.Sign(identity, b)) || checks != 1 {
			t.Fatalf("a valid signature is refused, or there were %d checks instead of 1", checks)
		}
	}
	for range 2 {
		if c.verify("other", a, own[:]) || c.verify(c.self, b, own[:]) || c.verify(c.self, a, own[1:]) {
			t.Error("another signer, preimage or signature is accepted")
		}
	}
	for i := range maxKnownSignatures {
		c.add(signedBytes{signature: fmt.Sprint(i)})
	}
	if len(c.valid) > maxKnownSignatures {
		t.Errorf("the cache holds %d signatures", len(c.valid))
	}
}
