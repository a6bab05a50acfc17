// Command hubs is a hub whose federation replaces lost members by itself, from a list of vetted candidates.
//
// At most one of all these candidates may belong to an attacker, who could silence the others until it has its turn.
// A bond does not stop an attacker with many identities. README.md shows how to run the hubs.
package main

import (
	"context"
	"crypto/ed25519"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/frostfed/frostfed"
)

const greeting = "hello from the hubs"

var (
	patience   = flag.Duration("patience", 72*time.Hour, "how long a hub may be absent")
	federation = flag.String("federation", "", "the federation's `ID`, for the first run of a hub that is no founder")
	workFactor = flag.Int("work-factor", 0, "see frostfed.Config.WorkFactor")
)

func main() {
	log.SetFlags(0)
	if flag.Parse(); flag.NArg() != 3 || flag.Arg(0) != "init" && flag.Arg(0) != "run" {
		log.Fatal("usage: PASSPHRASE=... hubs [FLAGS] init|run FOLDER MULTIADDR")
	}
	cfg := frostfed.Config{
		Dir: flag.Arg(1), Passphrase: []byte(os.Getenv("PASSPHRASE")), WorkFactor: *workFactor, Validator: validate,
		Listen: []string{flag.Arg(2)},
	}
	if flag.Arg(0) == "init" {
		card, err := frostfed.Init(cfg, filepath.Base(cfg.Dir))
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(card)
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, cfg); ctx.Err() == nil {
		log.Fatal(err)
	}
}

func validate(_ context.Context, r frostfed.Request) error {
	if !strings.HasPrefix(r.Key, "committee-") || r.Kind != frostfed.KindRaw || string(r.Message) != greeting {
		return errors.New("only the greeting is signed here")
	}
	return nil
}

// run runs the hub until it fails or ctx ends.
func run(ctx context.Context, cfg frostfed.Config) error {
	text, err := os.ReadFile("candidates.txt")
	if err != nil {
		return err
	}
	var candidates []frostfed.Card
	for card := range strings.FieldsSeq(string(text)) {
		candidates = append(candidates, frostfed.Card(card))
	}
	r, err := newRule(candidates, *patience, cfg.Dir+".excluded")
	if err != nil {
		return err
	}
	cfg.NextCommittee = r.next

	m, err := frostfed.Open(ctx, cfg)
	if errors.Is(err, frostfed.ErrNoFederation) {
		if err = join(ctx, cfg, candidates); err == nil {
			m, err = frostfed.Open(ctx, cfg)
		}
	}
	if err != nil {
		return err
	}
	defer m.Close()

	for done := uint32(0); ; {
		s, err := m.Await(ctx, func(s frostfed.Status) bool { return s.CaughtUp && s.Committee > done })
		if err != nil {
			return err
		}
		switch err := greet(ctx, m, s); {
		case err == nil:
			done = s.Committee
		case errors.Is(err, context.DeadlineExceeded):
			log.Print(err) // it says what the member waits for
		default:
			return err
		}
	}
}

// join founds the federation, or waits until the members select this hub.
func join(ctx context.Context, cfg frostfed.Config, candidates []frostfed.Card) error {
	own, err := frostfed.ReadCard(cfg)
	if err != nil {
		return err
	}
	if first := candidates[:founders]; slices.Contains(first, own) {
		return frostfed.Found(ctx, cfg, frostfed.ByCards{Name: "hubs", Cards: first})
	}
	var id frostfed.FederationID
	if err := id.UnmarshalText([]byte(*federation)); err != nil {
		return err
	}
	// This hub cannot know whom it will replace. So it asks all candidates, and believes a third of them.
	invitation, err := frostfed.FindInvitation(ctx, cfg, id, candidates)
	if err != nil {
		return err
	}
	return frostfed.Join(cfg, invitation)
}

// greet signs with a new key for each committee, because former members keep their shares of the older keys. A real
// hub would also move its users to that key, and retire the older ones.
func greet(ctx context.Context, m *frostfed.Member, s frostfed.Status) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // the others may have moved on to a later committee
	defer cancel()
	key, err := m.EnsureKey(ctx, fmt.Sprint("committee-", s.Committee), frostfed.WithSuite(frostfed.Ed25519))
	if err != nil {
		return err
	}
	signature, err := key.Sign(ctx, []byte(greeting))
	if err != nil {
		return err
	}
	if !ed25519.Verify(key.PublicKey(), []byte(greeting), signature) {
		return errors.New("the signature is invalid")
	}
	var names []string
	for _, p := range s.Members {
		names = append(names, p.Name)
	}
	slices.Sort(names)
	fmt.Printf("federation %s: %s sign with key %x\n", s.Federation, strings.Join(names, ","), key.PublicKey())
	return nil
}
