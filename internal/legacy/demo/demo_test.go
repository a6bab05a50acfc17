package demo

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/policy"
)

var full = flag.Bool("full", false, "run what takes long, too")

func TestFiveStrangers(t *testing.T) {
	var out bytes.Buffer
	r, err := Run(t.Context(), Options{Nodes: 5, Dir: t.TempDir(), Version: "test", Report: JSON(&out)})
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	if len(r.Refused) != 5 || r.TxID == "" || r.Second == "" || len(r.Signature) != 128 {
		t.Errorf("result %+v", r)
	}
	for _, refusal := range r.Refused {
		if refusal.Rule != string(policy.ListDiffers) {
			t.Errorf("%s refused by %s", refusal.Member, refusal.Rule)
		}
	}
	for line := range bytes.Lines(out.Bytes()) {
		if !json.Valid(line) {
			t.Errorf("not JSON: %s", line)
		}
	}
}

// The member that is taken down must not be the one that proposes.
func TestThreeOfWhichTwoSign(t *testing.T) {
	var out bytes.Buffer
	r, err := Run(t.Context(), Options{Nodes: 3, Threshold: 2, Dir: t.TempDir(), Version: "test", Report: Text(&out, 60)})
	if err != nil || r.Second == "" {
		t.Fatalf("%v\n%s", err, out.String())
	}
	// What is drawn over must not wrap.
	for _, drawn := range strings.Split(out.String(), "\r\x1b[K") {
		if !strings.Contains(drawn, "\n") && utf8.RuneCountInString(drawn) >= 60 {
			t.Errorf("too long for the terminal: %q", drawn)
		}
	}
}

// Two liars of seven: both are convicted twice, and everybody is paid.
func TestBesideLiars(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	var out bytes.Buffer
	r, err := Run(t.Context(), Options{Nodes: 7, Byzantine: 2, Dir: t.TempDir(), Version: "test", Report: Text(&out, 0)})
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	if len(r.Evidence) != 4 || r.TxID == "" || r.Second == "" || r.TxID == r.Second {
		t.Errorf("result %+v\n%s", r, out.String())
	}
}

// A founding, a stranger that joins, one that leaves, one that is expelled, an exit.
func TestMembersChange(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	var out bytes.Buffer
	dir := t.TempDir()
	r, err := Run(t.Context(), Options{Nodes: 5, Membership: true, Dir: dir, Version: "test", Report: Text(&out, 0)})
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	if r.TxID == "" || r.Second == "" || r.TxID == r.Second {
		t.Errorf("result %+v\n%s", r, out.String())
	}
	// Host keys of epochs that are final were destroyed.
	for _, name := range []string{"alice", "frank"} {
		if keystore.HasHosts(filepath.Join(dir, name, "keys")) {
			if _, err := os.Stat(filepath.Join(dir, name, "keys", "hosts-0")); name == "alice" && err == nil {
				t.Errorf("%s still has the host key of epoch 0", name)
			}
			continue
		}
		t.Errorf("%s has no host keys", name)
	}
}

// A pool's small miners are paid, in the end without any member.
func TestPool(t *testing.T) {
	if !*full {
		t.Skip("takes half a minute on a busy machine; -full runs it")
	}
	for _, miners := range []int{300, 9_600} { // the latter need four paydays
		var out bytes.Buffer
		r, err := Run(t.Context(), Options{Nodes: 5, Pool: true, Miners: miners, Outputs: 13, Dir: t.TempDir(), Version: "test", Report: Text(&out, 0)})
		if err != nil || r.TxID == "" {
			t.Fatalf("%v\n%s", err, out.String())
		}
	}
}

// With t = n nobody can be missing: the demo says so and ends earlier.
func TestAllMustSign(t *testing.T) {
	var out bytes.Buffer
	r, err := Run(t.Context(), Options{Nodes: 3, Threshold: 3, Dir: t.TempDir(), Version: "test", Report: Text(&out, 0)})
	if err != nil {
		t.Fatal(err)
	}
	if r.TxID == "" || r.Second != "" {
		t.Errorf("result %+v\n%s", r, out.String())
	}
}

func TestBadOptions(t *testing.T) {
	used := t.TempDir()
	if _, err := makeDir(filepath.Dir(used)); !errors.Is(err, ErrOptions) {
		t.Errorf("a folder that is not empty: %v", err)
	}
	for _, o := range []Options{{Nodes: 1}, {Nodes: 21}, {Nodes: 5, Threshold: 6}, {Nodes: 5, Threshold: -1},
		{Nodes: 5, Byzantine: 2}, {Nodes: 5, Byzantine: -1}, {Nodes: 4, Byzantine: 1}, {Nodes: 4, Membership: true}, {Nodes: 5, Membership: true, Byzantine: 1},
		{Nodes: 20, Membership: true}, {Nodes: 5, Membership: true, Keep: true}, {Nodes: 5, Byzantine: 1, Threshold: 4}} {
		o.Report = Text(&bytes.Buffer{}, 0)
		if _, err := Run(t.Context(), o); !errors.Is(err, ErrOptions) {
			t.Errorf("%+v: %v", o, err)
		}
	}
}
