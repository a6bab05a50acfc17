package poolnode

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/testutil/alloc"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/noanswer"
	"github.com/frostfed/frostfed/pool"
)

const answer = `{"version": 1, "fees": [{"address": "bc1qfee", "sat": 3146000}],
	"weights": {"bc1qa": 177603, "bc1pb.rig1": "99371"}}`

var (
	block      = chainhash.Hash{1}
	otherBlock = chainhash.Hash{2}
	weights    = map[string]uint64{"bc1qa": 177603, "bc1pb.rig1": 99371}
)

func wantAnswer(t *testing.T, source Source) {
	t.Helper()
	shares, err := source(t.Context(), block)
	if err != nil || !maps.Equal(shares.Weights, weights) || shares.Fees["bc1qfee"] != 3146000 {
		t.Errorf("shares = %+v, %v; want the shares in %s", shares, err, answer)
	}
}

func wantError(ctx context.Context, t *testing.T, source Source, isNotYet bool, text string) {
	t.Helper()
	_, err := source(ctx, block)
	if err == nil || errors.Is(err, ErrNotYet) != isNotYet || !strings.Contains(err.Error(), text) {
		t.Errorf("error = %v, want an error with %q for which ErrNotYet is %t", err, text, isNotYet)
	}
}

func impatient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
}

func TestACommandGetsOnlyTheBlockAndItsFailuresAreExplained(t *testing.T) {
	t.Setenv("SECRET", "of the daemon")
	script := func(text string) Source {
		path := filepath.Join(t.TempDir(), "weights")
		write(t, path, "#!/bin/sh\n"+text)
		return Command(path)
	}
	wantAnswer(t, script(fmt.Sprintf(`test "$*$SECRET" = %v && echo '%s'`, block, answer)))
	wantError(t.Context(), t, script("echo a >&2; echo is behind >&2; exit 75"), true, `"is behind"`)
	wantError(t.Context(), t, script("echo no database >&2; exit 1"), false, `"no database"`)
	other := fmt.Sprintf(`echo '{"version": 1, "block": "%v", "weights": {"a": 1}}'`, otherBlock)
	wantError(t.Context(), t, script(other), false, "a different block")
	wantError(impatient(t), t, script("exec /bin/sleep 600"), false, "did not respond in time")
}

func TestTheOutputOfACommandIsBounded(t *testing.T) {
	h := &headWriter{max: 5}
	if _, err := h.Write([]byte("12345")); err != nil || h.full {
		t.Errorf("writing up to the limit: %v", err)
	}
	if _, err := h.Write([]byte("6")); err == nil || !h.full || len(h.kept) != 5 {
		t.Errorf("after one byte more: %d bytes kept and error %v, want 5 and an error", len(h.kept), err)
	}
}

func TestHTTPAsksForTheBlockAndKeepsTheKeyOutOfErrors(t *testing.T) {
	const key = "secret-key"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/" + key + "/ok/" + block.String():
			fmt.Fprint(w, answer)
		case "/" + key + "/later/" + block.String():
			w.WriteHeader(http.StatusAccepted)
		case "/" + key + "/hangs/" + block.String():
			<-r.Context().Done()
		case "/" + key + "/moved/" + block.String():
			http.Redirect(w, r, "/"+key+"/ok/"+block.String(), http.StatusFound)
		default:
			http.Error(w, r.RequestURI, http.StatusNotFound)
		}
	}))
	defer server.Close()

	at := func(path string) Source {
		source := must.Get(HTTP(server.URL + "/" + key + "/" + path + "/{block}"))
		return func(ctx context.Context, block chainhash.Hash) (pool.Shares, error) {
			shares, err := source(ctx, block)
			if err != nil && strings.Contains(err.Error(), key) {
				t.Errorf("the error contains the key: %v", err)
			}
			return shares, err
		}
	}

	wantAnswer(t, at("ok"))
	wantError(t.Context(), t, at("later"), true, "202")
	wantError(t.Context(), t, at("missing"), false, "404")
	wantError(t.Context(), t, at("moved"), false, "302")
	wantError(impatient(t), t, at("hangs"), false, "did not respond in time")

	server.Close()
	wantError(t.Context(), t, at("ok"), false, "query the pool node")
}

// A member retries a query that timed out, so parses that carried on would pile up.
func TestAbandonedParseStops(t *testing.T) {
	for _, data := range [][]byte{
		largeAnswer("weights", 50_000),
		largeAnswer("credits", 50_000),
		[]byte(`{"fees": [` + strings.Repeat(`{"address": "a", "sat": 1},`, 50_000)),
	} {
		alloc.Limit(t, 0, 0, 0, func() {
			_, err := Parse(&expiring{Context: t.Context()}, data)
			if !errors.Is(err, context.DeadlineExceeded) || hint.Of(err) == "" {
				t.Errorf("Parse(%.30s…) = %v, want a timeout with a hint", data, err)
			}
		})
	}
}

// An expiring context reports a timeout once it has been checked 100 times.
type expiring struct {
	context.Context
	checks atomic.Int64
}

func (e *expiring) Err() error {
	if e.checks.Add(1) > 100 {
		return context.DeadlineExceeded
	}
	return nil
}

func largeAnswer(field string, rows int) []byte {
	data := fmt.Appendf(nil, `{"version": 1, %q: {"": 1`, field)
	for i := range rows - 1 {
		data = fmt.Appendf(data, `, "bc1q%038d": 1000`, i)
	}
	return append(data, "}}"...)
}

// BenchmarkAbandonedQuery fetches 1,000,000 miners, times out just after the download, and waits for the source.
func BenchmarkAbandonedQuery(b *testing.B) {
	data := largeAnswer("weights", 1_000_000)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(data)
	}))
	defer server.Close()
	source := must.Get(HTTP(server.URL + "/{block}"))

	b.ReportAllocs()
	for b.Loop() {
		_, _ = source(&expiring{Context: b.Context()}, block) // TestAbandonedParseStops checks the error.
	}
}

func TestUnusableSettingsAreRefusedWithAHint(t *testing.T) {
	for _, url := range []string{
		"127.0.0.1:46884/{block}", "http://127.0.0.1/weights", "http://me:secret@127.0.0.1/{block}",
	} {
		if _, err := HTTP(url); hint.Of(err) == "" || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: error = %v, want an error with a hint and without the password", url, err)
		}
	}
}

func TestEveryNameOfAMinerIsAccepted(t *testing.T) {
	long := strings.Repeat("x", 500)
	got, err := Parse(t.Context(), []byte("\ufeff"+`{"version": 1, "weights": {"bc1qa": 3, "": 4, "`+long+`": 5}}`))
	if want := map[string]uint64{"bc1qa": 3, "": 4, long: 5}; err != nil || !maps.Equal(got.Weights, want) {
		t.Errorf("weights = %v, %v; want %v", got.Weights, err, want)
	}
}

func TestErrorsInAnAnswerNameTheLineAndTheRemedy(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"", "invalid JSON"},
		{"address,weight\nbc1qa,3\n", "line 1: invalid JSON"},
		{`{"version": 1, "weights": {"a": -3}}`, `"-3" is not a whole number`},
		{`{"version": 1, "weights": {"a": 9223372036854775807, "b": 1}}`, "the sum is 2^63 or more"},
		{`{"version": 1, "weights": {"a": 9223372036854775808}}`, "9223372036854775808 is 2^63 or more"},
		{"{\"version\": 1,\n \"weight\": {}}", `line 2: unknown or repeated field "weight"`},
		{`{"version": 1, "weights": {"a": 1}, "weights": {"b": 1}}`, `unknown or repeated field "weights"`},
		{"{\"version\": 1, \"weights\": {\"a\": 1,\n\"a\": 1}}", `line 2: "a" appears twice`},
		{`{"version": 1, "weights": {"a": 1.5}}`, `"1.5" is not a whole number`},
		{`{"version": 1, "weights": {"a": null}}`, `"" is not a whole number`},
		{`{"version": 1, "weights": {}}`, "all weights are 0"},
		{`{"version": 2, "weights": {"a": 1}}`, "missing or unknown"},
		{`{"version": 1}`, "either weights or credits"},
		{`{"version": 1, "weights": {"a": 1}, "credits": {"a": 1}}`, "but not both"},
		{`{"version": 1, "weights": {"a": 1}} {}`, "after the closing brace"},
		{`{"version": 1, "weights": {"a": 1}`, "line 1: invalid JSON"},
		{`{"version": 1, "block": "12", "weights": {"a": 1}}`, `"12" is not a block hash`},
		{`{"version": 1, "fees": [{"sat": 1}], "weights": {"a": 1}}`, "a fee needs an address"},
		{`{"version": 1, "fees": [], "credits": {"a": 1}}`, "both credits and fees"},
	} {
		_, err := Parse(t.Context(), []byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) || hint.Of(err) == "" {
			t.Errorf("Parse(%q) = %v with the hint %q, want %q and a hint", c.text, err, hint.Of(err), c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(answer))
	f.Add([]byte(`{"version":1,"block":"` + block.String() + `","credits":{"a":"1"}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var w Answer
		var err error
		alloc.Limit(t, len(data), 256, 1<<20, func() { w, err = Parse(t.Context(), data) })
		if err != nil {
			if hint.Of(err) == "" || len(err.Error()) > 1000 {
				t.Fatalf("error = %v, want a short error with a hint", err)
			}
			return
		}
		if (w.Weights == nil) == (w.Credits == nil) {
			t.Fatal("the answer has both or neither of weights and credits")
		}
		sum := uint64(0)
		for _, table := range []map[string]uint64{w.Weights, w.Credits} {
			for _, n := range table {
				sum += n
			}
		}
		if sum == 0 || sum >= 1<<63 {
			t.Fatalf("the weights add up to %d, want 1 to 2^63-1", sum)
		}
	})
}

func TestFeeNeedsOnlyItsAddress(t *testing.T) {
	got, err := Parse(t.Context(), []byte(`{"version": 1, "fees": [{"address": "bc1qfee"}], "weights": {"a": 1}}`))
	if err != nil || got.Fees["bc1qfee"] != pool.AllPaid {
		t.Errorf("Parse = %+v, %v; want a fee of all that the address is paid", got, err)
	}
}

func TestFailedCallIsNotBlamedOnThePoolsFormat(t *testing.T) {
	gateway := new(noanswer.Gateway)
	server := httptest.NewServer(gateway)
	defer server.Close()
	source := must.Get(HTTP(server.URL + "/{block}"))

	for _, fault := range noanswer.Names() {
		gateway.Fail(0, fault)

		err := source.Probe(gateway.Deadline(t.Context()))

		if err == nil || strings.HasPrefix(err.Error(), "line ") {
			t.Errorf("%s: Probe = %v, want an error that isn't about the format", fault, err)
		}
	}
}
