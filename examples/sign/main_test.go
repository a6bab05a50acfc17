package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"

	"github.com/frostfed/frostfed/test/kit"
)

// TestSign does what docs/run/integrating.md tells: a federation to play with, and a
// signature, by this program and by curl.
func TestSign(t *testing.T) {
	if testing.Short() {
		t.Skip("runs daemons; left out by -short")
	}
	dir := t.TempDir()
	program, sources, err := kit.Build(dir)
	if err := errors.Join(err, kit.DependOn(sources)); err != nil {
		t.Fatal(err)
	}
	pool := filepath.Join(dir, "pool")
	demo := kit.Start(t, filepath.Join(dir, "log"), exec.Command(program, "demo", "--keep", "--nodes", "2", "--dir", pool), nil)
	kit.Eventually(t, "the federation runs", func(context.Context) error {
		if said, err := os.ReadFile(demo.Log); err != nil || !bytes.Contains(said, []byte("still running")) {
			return errors.Join(err, errors.New(string(said)))
		}
		return nil
	})

	member := dial(filepath.Join(pool, "alice"))
	got, err := sign(t.Context(), member, "payouts", []byte("we are the pool"))
	if err != nil {
		t.Fatal(err)
	}
	verify(t, got)
	if _, err := sign(t.Context(), member, "nothing", []byte("x")); err == nil || !strings.Contains(err.Error(), "not_found") {
		t.Errorf("no such key: %v", err)
	}

	out, err := exec.Command("curl", "-sS", "--unix-socket", filepath.Join(pool, "bob", "frostfed.sock"), "-H", "Content-Type: application/json",
		"-d", `{"key":"payouts","message":"d2UgYXJlIHRoZSBwb29s"}`, "http://frostfed/frostfed.v1.MemberService/SignMessage").Output()
	if errors.Is(err, exec.ErrNotFound) {
		t.Skip("the rest needs curl")
	}
	var proposed struct{ RequestID, MessageHash string }
	if err := errors.Join(err, json.Unmarshal(out, &proposed)); err != nil || len(proposed.RequestID) != 64 || len(proposed.MessageHash) != 64 {
		t.Errorf("curl: %v: %s", err, out)
	}
}

func verify(t *testing.T, r *Request) {
	t.Helper()
	var raw [3][]byte
	for i, text := range []string{r.PublicKey, r.MessageHash, r.Signatures[0]} {
		var err error
		if raw[i], err = hex.DecodeString(text); err != nil {
			t.Fatal(err)
		}
	}
	key, err1 := schnorr.ParsePubKey(raw[0][1:])
	sig, err2 := schnorr.ParseSignature(raw[2])
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	if !sig.Verify(raw[1], key) {
		t.Errorf("the signature is not valid: %+v", r)
	}
}
