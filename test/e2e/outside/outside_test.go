// Package outside uses frostfed the way another project would. It's a module with a foreign path, so the compiler keeps
// it out of internal packages, and it sets up its members without frostfedtest.
package outside

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"slices"
	"testing"
	"time"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"

	"github.com/frostfed/frostfed"
)

func TestKeysOutliveAllFounders(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	founders := createFederation(ctx, t, "alice", "bob", "carol", "dave")
	first := makeKey(ctx, t, founders, "first")
	public := first.PublicKey()
	signAndVerify(ctx, t, first, public)
	ca := issue(ctx, t, makeKey(ctx, t, founders, "ca", frostfed.WithSuite(frostfed.Ed25519)), nil)

	// The founders keep copies of their directories, as dishonest members would.
	copies := backUp(ctx, t, founders)

	oldKeys := make(map[*node][]*frostfed.Key)
	for _, founder := range founders {
		keys, err := founder.Keys(ctx)
		check(t, "list the keys of "+founder.name, err)
		oldKeys[founder] = keys
	}

	// Replaced founders keep running, and their validators continue to approve everything.
	members := slices.Clone(founders)
	for i, name := range []string{"erin", "frank", "grace", "heidi"} {
		members[i] = replace(ctx, t, members, founders[i], name)
		signAndVerify(ctx, t, makeKey(ctx, t, members[i:i+1], "first"), public)
	}
	later := makeKey(ctx, t, members, "later")
	signAndVerify(ctx, t, later, later.PublicKey())

	t.Run("the new members issue a certificate under the founders' root", func(t *testing.T) {
		roots := x509.NewCertPool()
		roots.AddCert(ca)
		leaf := issue(ctx, t, makeKey(ctx, t, members, "ca", frostfed.WithSuite(frostfed.Ed25519)), ca)
		_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "example.org"})
		check(t, "verify the certificate", err)
	})

	t.Run("a replaced founder can't use any key", func(t *testing.T) {
		for _, founder := range founders {
			if _, err := founder.Keys(ctx); !errors.Is(err, frostfed.ErrNotMember) {
				t.Errorf("%s listing its keys: error = %v, want ErrNotMember", founder.name, err)
			}
			keys := oldKeys[founder]
			if len(keys) < 2 {
				t.Errorf("%s lists %d keys, want at least the 2 from its time as a member", founder.name, len(keys))
			}
			for _, key := range keys {
				if _, err := key.Sign(ctx, make([]byte, 32)); !errors.Is(err, frostfed.ErrNotMember) {
					t.Errorf("%s signing with %s: error = %v, want ErrNotMember", founder.name, key.Name(), err)
				}
			}
			if _, err := founder.EnsureKey(ctx, "mine"); !errors.Is(err, frostfed.ErrNotMember) {
				t.Errorf("%s requesting a new key: error = %v, want ErrNotMember", founder.name, err)
			}
		}
	})

	t.Run("the new members sign while all founders are offline", func(t *testing.T) {
		for _, founder := range founders {
			check(t, "close "+founder.name, founder.Close())
		}
		signAndVerify(ctx, t, makeKey(ctx, t, members, "first"), public)
	})

	// This is the documented limitation: resharing can't take away old shares.
	t.Run("colluding founders have the keys of their time, and no later key", func(t *testing.T) {
		// The copies fork the log. If a new member reached them, they would notice the fork and stop.
		for _, n := range members {
			check(t, "close "+n.name, n.Close())
		}
		for _, n := range copies {
			n.open(ctx, t, copies)
		}
		signAndVerify(ctx, t, makeKey(ctx, t, copies, "first"), public)
		if theirs := makeKey(ctx, t, copies, "later").PublicKey(); bytes.Equal(theirs, later.PublicKey()) {
			t.Errorf("the founders obtained key %x, which was generated after they left", theirs)
		}
	})
}

// signAndVerify signs a fresh message and verifies the signature with btcec.
func signAndVerify(ctx context.Context, t *testing.T, key *frostfed.Key, public []byte) {
	t.Helper()
	hash := sha256.Sum256([]byte(rand.Text()))
	raw, err := key.Sign(ctx, hash[:])
	check(t, "sign with "+key.Name(), err)
	signature, err := schnorr.ParseSignature(raw)
	check(t, "parse the signature", err)
	parsed, err := schnorr.ParsePubKey(public)
	check(t, "parse the public key", err)
	if !signature.Verify(hash[:], parsed) {
		t.Fatalf("signature %x by %s does not verify under %x", raw, key.Name(), public)
	}
}

// issue has a key sign a certificate for example.org under a root. Without a root, it creates the root certificate.
func issue(ctx context.Context, t *testing.T, key *frostfed.Key, root *x509.Certificate) *x509.Certificate {
	t.Helper()
	signer, err := key.Signer(ctx)
	check(t, "make a crypto.Signer", err)
	now := time.Now().Add(-time.Minute)
	subject := signer.Public()
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: now, NotAfter: now.Add(time.Hour)}
	if root == nil {
		template.Subject = pkix.Name{CommonName: "root"}
		template.KeyUsage = x509.KeyUsageCertSign
		template.IsCA, template.BasicConstraintsValid = true, true
		root = template
	} else {
		template.SerialNumber = big.NewInt(2)
		template.DNSNames = []string{"example.org"}
		subject, _, err = ed25519.GenerateKey(nil)
		check(t, "make the server's key", err)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, root, subject, signer)
	check(t, "create a certificate", err)
	certificate, err := x509.ParseCertificate(der)
	check(t, "parse the certificate", err)
	return certificate
}
