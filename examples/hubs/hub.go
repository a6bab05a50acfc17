package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/frostfed/frostfed"
)

const keyName = "orders"

// A hub is one party's service. The files in its directory stand in for a real service's database and API.
type hub struct{ dir string }

func (h *hub) path(name string) string { return filepath.Join(h.dir, name) }

// validate only approves orders that appear in this hub's own records. It doesn't trust the proposer.
func (h *hub) validate(_ context.Context, r frostfed.Request) error {
	if r.Key != keyName || r.Kind != frostfed.KindRaw {
		return errors.New("this hub only signs orders")
	}

	orders, err := os.ReadFile(h.path("orders"))
	if err != nil {
		log.Print(err) // The returned error goes to the proposer, so keep local paths out of it.
		return errors.New("this hub failed to read its orders")
	}
	known := strings.Split(string(orders), "\n")
	if len(r.Message) == 0 || !slices.Contains(known, string(r.Message)) {
		return errors.New("unknown order")
	}
	return nil
}

// serve runs the operator's jobs until ctx is done or the member stops. It waits for jobs in progress, so that the
// caller can close the member.
func (h *hub) serve(ctx context.Context, m *frostfed.Member, cfg frostfed.Config) error {
	// A spare blocks here until it's promoted. EnsureKey then returns the key that the founders generated.
	if err := m.Ready(ctx); err != nil {
		return err
	}
	key, err := m.EnsureKey(ctx, keyName, frostfed.WithSuite(frostfed.Ed25519))
	if err != nil {
		return err
	}
	fmt.Printf("%s is ready to sign with key %x\n", h.dir, key.PublicKey())

	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	jobs := map[string]func(text string) error{
		"sign":   func(order string) error { return sign(ctx, key, order) },
		"spare":  func(card string) error { return h.admitSpare(ctx, m, frostfed.Card(card)) },
		"invite": func(string) error { return h.invite(ctx, m) },
		"backup": func(path string) error { return backUp(cfg, path) },
	}
	for name, job := range jobs {
		running.Go(func() { h.watch(ctx, name, job) })
	}

	// Await also returns if the member stops on its own.
	_, err = m.Await(ctx, func(s frostfed.Status) bool { return s.Role == frostfed.RoleDeparted })
	if err != nil {
		return err
	}
	return errors.New("this hub is no longer a member")
}

// watch calls job with the contents of the named file each time the operator writes it. The file is deleted first.
// Otherwise, a restart would repeat an old vote and could readmit a spare that the members have since dropped.
func (h *hub) watch(ctx context.Context, name string, job func(text string) error) {
	for range time.Tick(200 * time.Millisecond) {
		if ctx.Err() != nil {
			return
		}
		if err := runJob(h.path(name), job); err != nil {
			fmt.Printf("%s failed: %v\n", h.path(name), err)
		}
	}
}

// runJob consumes the file at path and runs job. It does nothing unless the file exists and ends with a newline.
func runJob(path string, job func(text string) error) error {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if !strings.HasSuffix(string(text), "\n") {
		return nil
	}

	// Rename the file and reread it, so we don't delete a job that was written in the meantime without seeing it.
	taken := path + ".taken"
	if err := os.Rename(path, taken); err != nil {
		return err
	}
	text, err = os.ReadFile(taken)
	if err != nil {
		return err
	}
	if err := os.Remove(taken); err != nil {
		return err
	}
	if !strings.HasSuffix(string(text), "\n") {
		return errors.New("the file was being rewritten; write it again")
	}
	return job(strings.TrimSpace(string(text)))
}

func sign(ctx context.Context, key *frostfed.Key, order string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute) // a shutdown lets the order finish
	defer cancel()
	signature, err := key.Sign(ctx, []byte(order))
	if err != nil {
		return err
	}
	fmt.Printf("signed %q, signature %x\n", order, signature)
	return nil
}

// admitSpare votes to admit a spare, waits for the other operators and writes an invitation. Spares are trusted as much
// as members, so the card must come from the operator, never from the network.
func (h *hub) admitSpare(ctx context.Context, m *frostfed.Member, card frostfed.Card) error {
	status, err := m.Status(ctx)
	if err != nil {
		return err
	}
	if err := m.AdmitSpare(ctx, status.Committee, card); err != nil {
		return err
	}
	fmt.Println("spare admitted")
	return h.invite(ctx, m)
}

// invite writes an invitation for a spare or a restored hub.
func (h *hub) invite(ctx context.Context, m *frostfed.Member) error {
	invitation, err := m.Invite(ctx)
	if err != nil {
		return err
	}
	fingerprint, err := invitation.Fingerprint()
	if err != nil {
		return err
	}
	if err := os.WriteFile(h.path("invitation"), []byte(invitation), 0o600); err != nil {
		return err
	}
	fmt.Printf("wrote %s with fingerprint %s\n", h.path("invitation"), fingerprint)
	return nil
}

func backUp(cfg frostfed.Config, path string) error {
	if err := frostfed.Backup(cfg, path); err != nil {
		return err
	}
	fmt.Printf("backed up to %s\n", path)
	return nil
}
