package poolnode

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/test/alloc"

	"github.com/btcsuite/btcd/chainhash/v2"
)

const answer = `{"version": 1, "window": "share 5c1e", "fees": [{"address": "bc1qfee", "sat": 3146000}], "weights": {"bc1qa": 177603, "bc1pb": "99371"}}`

// The test binary stands in for the operator's command: the block says what the command does.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && len(os.Args[1]) == 64 {
		syscall.Exit(stand(os.Args[1])) // os.Exit of a binary that measures coverage writes to stderr
	}
	os.Exit(m.Run())
}

var (
	answers = chainhash.Hash{1}
	notYet  = chainhash.Hash{2}
	fails   = chainhash.Hash{3}
	hangs   = chainhash.Hash{4}
	other   = chainhash.Hash{5}
)

func stand(block string) int {
	switch block {
	case answers.String():
		if len(os.Environ()) != 0 {
			return 1
		}
		os.Stdout.WriteString(answer)
	case notYet.String():
		os.Stderr.WriteString("reading\nthe node is behind\n")
		return exitNotYet
	case fails.String():
		os.Stderr.WriteString(strings.Repeat("much\n", 3000) + "no database\n\n")
		return 1
	case hangs.String():
		select {}
	case other.String():
		os.Stdout.WriteString(`{"version": 1, "block": "` + answers.String() + `", "weights": {"a": 1}}`)
	}
	return 0
}

func mustWindow(t *testing.T, s Source, block chainhash.Hash) Window {
	t.Helper()
	w, err := s.Window(t.Context(), block)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func TestCommand(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	s, err := New(Config{Kind: "command", Command: self})
	if err != nil {
		t.Fatal(err)
	}
	if w := mustWindow(t, s, answers); w.Weights["bc1qa"] != 177603 {
		t.Errorf("weights %v", w.Weights)
	}
	if _, err := s.Window(t.Context(), notYet); !errors.Is(err, ErrNotYet) || !strings.Contains(err.Error(), `"the node is behind"`) {
		t.Errorf("exit code 75: %v", err)
	}
	if _, err := s.Window(t.Context(), fails); errors.Is(err, ErrNotYet) || !strings.Contains(err.Error(), `"no database"`) {
		t.Errorf("exit code 1: %v", err)
	}
	if _, err := s.Window(t.Context(), other); err == nil || !strings.Contains(err.Error(), "another block") {
		t.Errorf("weights of another block: %v", err)
	}
	if _, err := (command{self, 50 * time.Millisecond}).Window(t.Context(), hangs); err == nil || !strings.Contains(err.Error(), "took more than") {
		t.Errorf("a command that hangs: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Window(ctx, hangs); !errors.Is(err, context.Canceled) {
		t.Errorf("nobody waits: %v", err)
	}
}

func TestHeadIsBounded(t *testing.T) {
	h := &head{max: 5}
	if _, err := h.Write([]byte("12345")); err != nil || h.full {
		t.Error(err)
	}
	if _, err := h.Write([]byte("6")); err == nil || !h.full || len(h.kept) != 5 {
		t.Error("kept more than its limit")
	}
}

func TestFolder(t *testing.T) {
	dir := t.TempDir()
	s, err := New(Config{Kind: "file", Folder: dir})
	if err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.Window(t.Context(), answers); !errors.Is(err, ErrNotYet) {
		t.Errorf("without a file: %v", err)
	}
	write(answers.String()+".csv", "address,weight\nbc1qa,7\n")
	if w := mustWindow(t, s, answers); w.Weights["bc1qa"] != 7 {
		t.Errorf("weights %v", w.Weights)
	}
	write(other.String()+".json", "{")
	if _, err := s.Window(t.Context(), other); err == nil || errors.Is(err, ErrNotYet) || !strings.Contains(err.Error(), other.String()+".json: line 1") {
		t.Errorf("half a file: %v", err)
	}
}

func TestHydrapool(t *testing.T) {
	status := http.StatusNotFound
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/payout" || r.FormValue("block") != answers.String() {
			t.Errorf("asked for %v", r.URL)
		}
		w.WriteHeader(status)
		w.Write([]byte(answer))
	}))
	defer server.Close()
	s, err := New(Config{Kind: "hydrapool", URL: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Window(t.Context(), answers); !strings.Contains(hint.Of(err), "frostfed pool hydrapool") {
		t.Errorf("hydrapool's own API: %v", err)
	}
	status = http.StatusServiceUnavailable
	if _, err := s.Window(t.Context(), answers); !errors.Is(err, ErrNotYet) {
		t.Errorf("not yet: %v", err)
	}
	status = http.StatusOK
	if w := mustWindow(t, s, answers); len(w.Weights) != 2 {
		t.Errorf("weights %v", w.Weights)
	}
	server.Close()
	if _, err := s.Window(t.Context(), answers); err == nil || errors.Is(err, ErrNotYet) || hint.Of(err) == "" {
		t.Errorf("no node: %v", err)
	}
}

// TestNodeHangs: an operator reads which program is late, not only that a deadline passed.
func TestNodeHangs(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer server.Close()
	s, err := New(Config{Kind: "p2poolv2", URL: server.URL, Network: bitcoin.Regtest})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := s.Window(ctx, answers); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "the pool node did not answer in time") {
		t.Errorf("got %v", err)
	}
}

func TestNew(t *testing.T) {
	for _, c := range []Config{
		{}, {Kind: "ckpool"}, {Kind: "command"}, {Kind: "file", Folder: "/nowhere"},
		{Kind: "hydrapool", URL: "127.0.0.1:46884"}, {Kind: "hydrapool", URL: "http://me:secret@127.0.0.1"},
	} {
		if _, err := New(c); hint.Of(err) == "" || strings.Contains(err.Error(), "secret") {
			t.Errorf("%+v: %v", c, err)
		}
	}
	s, err := New(Config{Kind: "none"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Window(t.Context(), answers); !errors.Is(err, ErrNone) {
		t.Errorf("no source: %v", err)
	}
}

func TestParse(t *testing.T) {
	w, err := Parse([]byte(answer))
	if err != nil || w.Name != "share 5c1e" || len(w.Fees) != 1 || w.Fees[0] != (Fee{"bc1qfee", 3146000}) ||
		!maps.Equal(w.Weights, map[string]uint64{"bc1qa": 177603, "bc1pb": 99371}) || w.Credits != nil {
		t.Fatalf("%+v, %v", w, err)
	}
	w, err = Parse([]byte("\ufeffaddress,weight,\r\nbc1qa, 3,,\r\n,,\r\n"))
	if err != nil || w.Weights["bc1qa"] != 3 {
		t.Fatalf("%+v, %v", w, err)
	}
	for _, c := range []struct{ text, want string }{
		{"", "empty"},
		{"bc1qa,3\n", `line 1: the header is "bc1qa,3"`},
		{"address,weight\n", "nobody has a weight"},
		{"address,weight\nbc1qa,3", "no line end"},
		{"address,weight\nbc1qa,3\nbc1qa,4\n", "line 3: bc1qa is there twice"},
		{"address,weight\nbc1qa,3,4\n", "line 2: wrong number of fields"},
		{"address,weight\nbc1qa,-3\n", `line 2: "-3" is not a whole number`},
		{"address,weight\na,9223372036854775807\nb,1\n", "line 3: the sum is 2^63 or more"},
		{"address,weight\na,9223372036854775808\n", "line 2: 9223372036854775808 is 2^63 or more"},
		{"address,weight\n,1\n", `line 2: "" is not an address`},
		{"{\"version\": 1,\n \"weight\": {}}", `line 2: unknown or repeated field "weight"`},
		{`{"version": 1, "weights": {"a": 1}, "weights": {"b": 1}}`, `unknown or repeated field "weights"`},
		{"{\"version\": 1, \"weights\": {\"a\": 1,\n\"a\": 1}}", "line 2: a is there twice"},
		{`{"version": 1, "weights": {"a": 1.5}}`, `"1.5" is not a whole number`},
		{`{"version": 1, "weights": {"a": null}}`, `"" is not a whole number`},
		{`{"version": 1, "weights": {}}`, "nobody has a weight"},
		{`{"version": 2, "weights": {"a": 1}}`, "no version that this member knows"},
		{`{"version": 1}`, "weights or credits"},
		{`{"version": 1, "weights": {"a": 1}, "credits": {"a": 1}}`, "and not both"},
		{`{"version": 1, "weights": {"a": 1}} {}`, "after the closing brace"},
		{`{"version": 1, "weights": {"a": 1}`, "line 1: not JSON"},
		{`{"version": 1, "block": "12", "weights": {"a": 1}}`, `"12" is not the hash of a block`},
		{`{"version": 1, "fees": [{"sat": 1}], "weights": {"a": 1}}`, "a fee needs an address"},
	} {
		_, err := Parse([]byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) || hint.Of(err) == "" {
			t.Errorf("%q: %v (%s), want %q", c.text, err, hint.Of(err), c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(answer))
	f.Add([]byte(`{"version":1,"block":"` + answers.String() + `","credits":{"a":"1"}}`))
	f.Add([]byte("address,weight\nbc1qa,3\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var w Window
		var err error
		alloc.Limit(t, len(data), 256, 1<<20, func() { w, err = Parse(data) })
		if err != nil {
			if hint.Of(err) == "" || len(err.Error()) > 1000 {
				t.Fatalf("error without advice, or too long: %v", err)
			}
			return
		}
		if (w.Weights == nil) == (w.Credits == nil) {
			t.Fatal("not one of weights and credits")
		}
		sum := uint64(0)
		for _, table := range []map[string]uint64{w.Weights, w.Credits} {
			for _, n := range table {
				sum += n
			}
		}
		if sum == 0 || sum >= 1<<63 {
			t.Fatalf("weights add up to %d", sum)
		}
	})
}

// What miners mistype is named: nobody else would tell them why they are not paid.
func TestUnpayable(t *testing.T) {
	const good, mistyped, mainnet = "bcrt1qdc6qh88lkdaf3899gnntk7q293ufq8fl4s6utq", "bcrt1qdc6qh88lkdaf3899gnntk7q293ufq8fl4s6utp", "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
	shares := Window{Weights: map[string]uint64{mistyped: 5, good: 7, mainnet: 9}}.Shares(bitcoin.Regtest)
	if want := []string{mainnet, mistyped}; len(shares.Weights) != 1 || !slices.Equal(shares.Unpayable, want) || shares.Unpaid != 14 {
		t.Errorf("%d miners, and nobody can pay %q with a weight of %d, want %q with 14", len(shares.Weights), shares.Unpayable, shares.Unpaid, want)
	}
}

// The pool's arithmetic assumes scripts of 22 to 34 bytes, and any miner could take what is paid to a future version.
func TestFutureWitnessVersionIsUnpayable(t *testing.T) {
	const future = "bc1zw508d6qejxtdg4y5r3zarvaryvaxxpcs"
	shares := Window{Weights: map[string]uint64{future: 5}}.Shares(bitcoin.Mainnet)
	if len(shares.Weights) != 0 || !slices.Equal(shares.Unpayable, []string{future}) {
		t.Errorf("shares of a miner with witness version 2 = %+v, want it named as unpayable", shares)
	}
}
