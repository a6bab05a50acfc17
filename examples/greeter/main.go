// Command greeter runs one member of a federation that only signs greetings.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/server"
)

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: PASSPHRASE=... greeter NAME PORT [CARD...]")
	}
	name, port, cards := os.Args[1], os.Args[2], os.Args[3:]

	cfg := frostfed.Config{
		Dir:        name,
		Passphrase: []byte(os.Getenv("PASSPHRASE")),
		Listen:     []string{"/ip4/127.0.0.1/tcp/" + port},
		Validator:  validate,
	}
	if len(cards) == 0 {
		card, err := frostfed.Init(cfg, name)
		check(err)
		fmt.Println(card) // send this line to the other founders
		return
	}

	ctx := context.Background()
	founders := frostfed.ByCards{Name: "greeters", Network: "signet"}
	for _, card := range cards {
		founders.Cards = append(founders.Cards, frostfed.Card(card))
	}
	cfg.Setup = founders // creates the federation on the first run
	m, err := frostfed.Open(ctx, cfg)
	check(err)
	_, err = server.Start(m, server.Config{Socket: true}) // for the frostfed command
	check(err)

	key, err := m.EnsureKey(ctx, "greetings", frostfed.WithSuite(frostfed.Ed25519))
	check(err)
	signature, err := key.Sign(ctx, []byte("hello, world"))
	check(err)
	fmt.Printf("key %x, signature %x\n", key.PublicKey(), signature)

	<-m.Done() // stay online to sign for the others
	log.Fatal(m.Err())
}

// validate decides which requests this member helps to sign.
func validate(_ context.Context, r frostfed.Request) error {
	if r.Key != "greetings" || r.Kind != frostfed.KindRaw || !bytes.HasPrefix(r.Message, []byte("hello")) {
		return errors.New("not a greeting")
	}
	return nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
