package frostfed_test

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log"
	"strings"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
)

// This example runs four members in one process. For a complete service, see examples/greeter.
func Example() {
	ctx := context.Background()
	greetingsOnly := func(_ context.Context, r frostfed.Request) error {
		if r.Key != "greetings" || r.Kind != frostfed.KindRaw || !strings.HasPrefix(string(r.Message), "hello") {
			return errors.New("not a greeting")
		}
		return nil
	}

	err := frostfedtest.Run(ctx, 4, func(c *frostfedtest.Cluster) error {
		key := c.EnsureKey("greetings", frostfed.WithSuite(frostfed.Ed25519))
		signature, err := key.Sign(ctx, []byte("hello, world"))
		if err != nil {
			return err
		}
		fmt.Println("valid:", ed25519.Verify(key.PublicKey(), []byte("hello, world"), signature))

		_, err = key.Sign(ctx, []byte("pay me"))
		fmt.Println("refused:", errors.Is(err, frostfed.ErrRefused))

		_, err = c.EnsureKey("savings").Sign(ctx, []byte("hello, this could be a sighash.."))
		fmt.Println("refused:", errors.Is(err, frostfed.ErrRefused))
		return nil
	}, frostfedtest.WithValidator(greetingsOnly))
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// valid: true
	// refused: true
	// refused: true
}
