package frostfed_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/test/testutil/level"
)

// TestRacingOrdersAreEachSignedOnce follows the guide's recipe at two members at once. No order is stranded, and both
// members get a signature on the same message.
func TestRacingOrdersAreEachSignedOnce(t *testing.T) {
	level.Need(t, level.CI)
	const orders = 80
	c := frostfedtest.NewCluster(t, 4, frostfedtest.WithValidator(func(_ context.Context, r frostfed.Request) error {
		if !bytes.Equal(r.Message, hash(r.Reference+r.Proposer)) {
			return errors.New("the message does not belong to the reference")
		}
		return nil
	}))
	public, names, ctx := c.Key("orders", frostfed.WithOnce()).PublicKey(), c.Names(), patient(t)
	keys := []*frostfed.Key{keyAt(t, c.Member(names[0]), "orders"), keyAt(t, c.Member(names[1]), "orders")}
	var signed [orders][2][]byte
	must(t, "sign", errors.Join(together(2*orders, func(i int) error {
		key, reference := keys[i%2], fmt.Sprint("order ", i/2)
		message, order := hash(reference+names[i%2]), frostfed.WithReference(reference)
		signature, err := key.Sign(ctx, message, order)
		if lost, ok := errors.AsType[*frostfed.SupersededError](err); ok {
			message = lost.Winner.Message
			signature, err = key.Sign(ctx, message, order)
		}
		signed[i/2][i%2] = message
		return errors.Join(err, verify(public, message, signature))
	})...))
	for order, messages := range signed {
		if !bytes.Equal(messages[0], messages[1]) {
			t.Errorf("order %d is signed as %x and as %x", order, messages[0], messages[1])
		}
	}
}
