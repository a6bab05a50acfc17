package keystore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
)

func openHosts(t *testing.T, dir string) *Hosts {
	t.Helper()
	h, err := OpenHosts(dir, seed)
	if err == nil {
		err = h.Sweep()
	}
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func names(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, e := range entries {
		out = append(out, e.Name())
	}
	return strings.Join(out, " ")
}

func public(t *testing.T, h *Hosts, number uint32) [33]byte {
	t.Helper()
	k, err := h.Key(number)
	if err != nil {
		t.Fatal(err)
	}
	return k.Public()
}

func TestHosts(t *testing.T) {
	dir := create(t)
	if HasHosts(dir) {
		t.Error("host keys out of nothing")
	}
	if _, err := OpenHosts(dir, seed); !errors.Is(err, ErrMissing) {
		t.Errorf("none: %v", err)
	}
	if err := CreateHosts(dir, seed); err != nil {
		t.Fatal(err)
	}
	if err := CreateHosts(dir, seed); !errors.Is(err, ErrExists) {
		t.Errorf("twice: %v", err)
	}
	h := openHosts(t, dir)
	first, third := public(t, h, 0), public(t, h, 3)
	if derived, err := memberkey.Derive(seed, 0); err != nil || derived.Host.Public() == first {
		t.Error("the host key follows from the seed")
	}
	if again := openHosts(t, dir); public(t, again, 0) != first || public(t, again, 3) != third {
		t.Error("other keys after a restart")
	}
	if _, err := OpenHosts(dir, bytes.Repeat([]byte{7}, seedSize)); !errors.Is(err, ErrDamaged) {
		t.Errorf("another seed: %v", err)
	}
	if info, err := os.Stat(filepath.Join(dir, "hosts-0")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	if text := fmt.Sprintf("%v %+v %x", h, h, h); text != "(host keys) (host keys) (host keys)" {
		t.Errorf("printed as %s", text)
	}

	// Held open across the erasure, to see what becomes of the bytes.
	old, err := os.Open(filepath.Join(dir, "hosts-0"))
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	if err := h.Erase(1); err != nil {
		t.Fatal(err)
	}
	left := make([]byte, hostsSize)
	if _, err := old.ReadAt(left, 0); err != nil || !bytes.Equal(left, make([]byte, hostsSize)) {
		t.Errorf("the old file was not overwritten: %v", err)
	}
	if got := names(t, dir); got != "hosts-2 seed.age" {
		t.Errorf("files: %s", got)
	}
	for _, h := range []*Hosts{h, openHosts(t, dir)} {
		if h.First() != 2 || public(t, h, 3) != third {
			t.Error("a later key is another")
		}
		for number := range uint32(2) {
			if _, err := h.Key(number); !errors.Is(err, memberkey.ErrErased) {
				t.Errorf("key %d: %v", number, err)
			}
		}
	}
	if err := h.Erase(0); err != nil {
		t.Errorf("again: %v", err)
	}
}

// TestHostsCrash stops an erasure between any two steps.
func TestHostsCrash(t *testing.T) {
	begin := func(t *testing.T) (dir string, old []byte, third [33]byte) {
		dir = create(t)
		if err := CreateHosts(dir, seed); err != nil {
			t.Fatal(err)
		}
		old, err := os.ReadFile(filepath.Join(dir, "hosts-0"))
		if err != nil {
			t.Fatal(err)
		}
		return dir, old, public(t, openHosts(t, dir), 3)
	}
	put := func(t *testing.T, path string, body []byte) {
		if err := os.WriteFile(path, body, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Run("before the new file has its name", func(t *testing.T) {
		dir, _, third := begin(t)
		put(t, filepath.Join(dir, ".new-1"), bytes.Repeat([]byte{1}, hostsSize))
		if h := openHosts(t, dir); h.First() != 0 || public(t, h, 3) != third || names(t, dir) != "hosts-0 seed.age" {
			t.Errorf("first %d, files %s", h.First(), names(t, dir))
		}
	})
	t.Run("while a new file has both its names", func(t *testing.T) {
		dir, _, third := begin(t)
		for i, name := range []string{"hosts-0", FileName} {
			if err := os.Link(filepath.Join(dir, name), filepath.Join(dir, fmt.Sprint(".new-", i))); err != nil {
				t.Fatal(err)
			}
		}
		openHosts(t, dir) // the first start cleans up, and the second one shows what is left
		if got := names(t, dir); public(t, openHosts(t, dir), 3) != third || got != "hosts-0 seed.age" {
			t.Errorf("after two starts the folder has %s, want hosts-0 with the same keys and seed.age", got)
		}
		if err := Check(dir); err != nil {
			t.Errorf("after two starts Check = %v, want an intact seed", err)
		}
	})
	for name, content := range map[string]func(old []byte) []byte{
		"before the old file is overwritten": func(old []byte) []byte { return old },
		"before it is removed":               func(old []byte) []byte { return make([]byte, len(old)) },
	} {
		t.Run(name, func(t *testing.T) {
			dir, old, third := begin(t)
			if err := openHosts(t, dir).Erase(0); err != nil {
				t.Fatal(err)
			}
			put(t, filepath.Join(dir, "hosts-0"), content(old))
			if h := openHosts(t, dir); h.First() != 1 || public(t, h, 3) != third || names(t, dir) != "hosts-1 seed.age" {
				t.Errorf("first %d, files %s", h.First(), names(t, dir))
			}
		})
	}
}

func TestHostsDamaged(t *testing.T) {
	for name, spoil := range map[string]func(path string, body []byte) error{
		"a bit":     func(path string, body []byte) error { body[60] ^= 1; return os.WriteFile(path, body, 0o600) },
		"cut":       func(path string, body []byte) error { return os.WriteFile(path, body[:50], 0o600) },
		"a header":  func(path string, body []byte) error { body[0] = 'F'; return os.WriteFile(path, body, 0o600) },
		"renamed":   func(path string, _ []byte) error { return os.Rename(path, strings.Replace(path, "-0", "-1", 1)) },
		"readable":  func(path string, _ []byte) error { return os.Chmod(path, 0o644) },
		"no number": func(path string, _ []byte) error { return os.Rename(path, path+"x") },
	} {
		t.Run(name, func(t *testing.T) {
			dir := create(t)
			if err := CreateHosts(dir, seed); err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(dir, "hosts-0")
			body, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if err := spoil(path, body); err != nil {
				t.Fatal(err)
			}
			if _, err := OpenHosts(dir, seed); !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrMode) && !errors.Is(err, ErrMissing) {
				t.Errorf("got %v", err)
			}
		})
	}
}
