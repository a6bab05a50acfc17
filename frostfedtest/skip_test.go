package frostfedtest_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestQuickSkipCreatesAKeyWithoutAStoppedMember(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 3, frostfedtest.WithQuickSkip())
	c.Stop("member3")

	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute) // too short for the real delay
		defer cancel()
		_, err := m.EnsureKey(ctx, "orders")
		return err
	})

	// Signing now takes the skipped member's share.
	c.Start("member3")
	key := c.EnsureKey("orders")
	c.Stop("member2")

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	hash := sha256.Sum256([]byte("order 7"))
	signature, err := key.Sign(ctx, hash[:])
	must.Succeed(t, "sign", err)

	public := must.Get(schnorr.ParsePubKey(key.PublicKey()))
	if !must.Get(schnorr.ParseSignature(signature)).Verify(hash[:], public) {
		t.Error("the signature is invalid")
	}
}

func TestKeyWaitsForAStoppedMemberByDefault(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 3)
	c.Stop("member3")

	// The error only names the member once the others have done their part, so retry until they have.
	const want = "or the others start creating the key without these members within a minute (member3)"
	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		for ctx.Err() == nil {
			brief, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
			_, err := m.EnsureKey(brief, "orders")
			cancel()

			if err == nil {
				return errors.New("the key was created, but no error named the late member first")
			}
			if strings.Contains(err.Error(), want) {
				return nil
			}
		}
		return ctx.Err()
	})
}
