package watchtower_test

import (
	"bytes"
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

var ann = pooltest.Miner("ann")

func addCarry(f *pooltest.Federation) pool.Entry {
	return f.Add(f.UTXO(map[string]bitcoin.Sat{ann: 1_000_000}), pool.Carry)
}

// newWatchtower returns a watchtower with an empty directory. Its node is at height 500, and has none of the pool's
// UTXOs.
func newWatchtower(
	t *testing.T, f *pooltest.Federation, mirrors ...http.Handler,
) (*watchtower.Watchtower, watchtower.Config) {
	config := watchtower.Config{
		Federation: f.ID, Dir: watchtower.Dir(t.TempDir()), Backend: &fakeNode{network: bitcoin.Regtest},
	}
	for _, mirror := range mirrors {
		config.Mirrors = append(config.Mirrors, serve(t, mirror))
	}
	return must.Get(watchtower.New(config)), config
}

func mustSync(t *testing.T, wt *watchtower.Watchtower) {
	t.Helper()
	if err := wt.Sync(t.Context()); err != nil {
		t.Fatalf("Sync with an honest mirror: %v", err)
	}
}

// snapshot returns a federation that continues from f's current state in its own directory.
func snapshot(t *testing.T, f *pooltest.Federation) *pooltest.Federation {
	t.Helper()
	other := *f
	other.Dir = watchtower.Dir(t.TempDir())
	other.Chain.Certificates = slices.Clone(f.Chain.Certificates)
	if err := os.CopyFS(string(other.Dir), os.DirFS(string(f.Dir))); err != nil {
		t.Fatal(err)
	}
	return &other
}

// changing serves a directory, but modifies the files whose names contain text.
func changing(dir watchtower.Dir, text string, change func([]byte) []byte) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data, err := dir.Fetch(r.URL.Path[1:], 1<<20)
		if err != nil || !strings.Contains(r.URL.Path, text) {
			dir.ServeHTTP(w, r)
			return
		}
		_, _ = w.Write(change(data))
	})
}

// publicFiles returns the names of the files that a directory serves.
func publicFiles(t *testing.T, dir watchtower.Dir) (names []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(string(dir)), ".", func(name string, _ fs.DirEntry, err error) error {
		if pool.IsPublicName(name) {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestBadFallbacksAndStatementsAreRefused(t *testing.T) {
	f := pooltest.New(t)
	entry := addCarry(f)
	f.Publish(entry)
	other := snapshot(t, f)
	otherFallback := addCarry(other).Fallback
	other.Publish()
	fileOf := func(name string) func([]byte) []byte {
		return func([]byte) []byte { return must.Get(other.Dir.Fetch(name, 1<<20)) }
	}
	otherStatement := pool.StatementName(must.Get(pool.FetchLatest(other.Dir)))
	truncate := func(data []byte) []byte { return data[:len(data)-1] }
	flip := func(data []byte) []byte { data[len(data)-10] ^= 1; return data } // a byte of the last signature
	pad := func(data []byte) []byte { return append(data, make([]byte, 64<<10)...) }

	for _, c := range []struct {
		what, file string
		change     func([]byte) []byte
		reason     string
	}{
		{"a truncated statement", "statements/", truncate, "unexpected end of data"},
		{"a forged statement", "statements/", flip, "bad statement hash or signature"},
		{"another statement", "statements/", fileOf(otherStatement), "bad statement hash or signature"},
		{"a truncated fallback payout", "/root-0", truncate, "unexpected end of data"},
		{"a forged fallback payout", "/root-0", flip, "bad transaction signature"},
		{"another payout's leaf", "/root-0", fileOf(pool.FallbackDir(otherFallback) + "/root-0"), "not part of"},
		{"a padded fallback payout", "/root-0", pad, "larger than 65536 bytes"},
		{"a forged table", "/index", flip, "index hash does not match the statement"},
	} {
		wt, config := newWatchtower(t, f, changing(f.Dir, c.file, c.change))
		err := wt.Sync(t.Context())
		if !errors.Is(err, pool.ErrInvalid) || !strings.Contains(err.Error(), c.reason) ||
			!strings.Contains(err.Error(), c.file) {
			t.Errorf("%s: Sync = %v, want ErrInvalid with %q and %q", c.what, err, c.file, c.reason)
		}
		for _, name := range publicFiles(t, config.Dir) {
			if !bytes.Equal(must.Get(config.Dir.Fetch(name, 1<<20)), must.Get(f.Dir.Fetch(name, 1<<20))) {
				t.Errorf("%s: the watchtower stored an invalid %s", c.what, name)
			}
		}
		if status := wt.Status(); status.Statement != (pool.Hash{}) && status.Missing != 1 {
			t.Errorf("%s: the status counts %d UTXOs with missing files, want 1", c.what, status.Missing)
		}
	}
}

func TestStaleAndForkedMirrorsAreNamedAndChangeNothing(t *testing.T) {
	f := pooltest.New(t)
	first := addCarry(f)
	f.Publish(first)
	earlierKey, forked := snapshot(t, f), snapshot(t, f)
	forked.Rotate("thief")
	forked.Publish(addCarry(forked))
	f.Rotate("second")
	f.Publish(first)
	earlierNumber := snapshot(t, f)
	f.Publish(first, addCarry(f))

	wt, config := newWatchtower(t, f, f.Dir)
	mustSync(t, wt)
	want := publicFiles(t, config.Dir)

	config.Mirrors = []string{serve(t, earlierNumber.Dir), serve(t, earlierKey.Dir), serve(t, forked.Dir)}
	wt = must.Get(watchtower.New(config))
	for range 2 { // The second poll knows the statements already.
		_ = wt.Sync(t.Context()) // The status has each mirror's error.
		for i, kind := range []error{pool.ErrStale, pool.ErrStale, pool.ErrInvalid} {
			if err := wt.Status().Mirrors[i]; !errors.Is(err, kind) {
				t.Errorf("mirror %d has the status %v, want %v", i, err, kind)
			}
		}
	}
	if got := publicFiles(t, config.Dir); !slices.Equal(got, want) {
		t.Errorf("the watchtower's files changed from %q to %q", want, got)
	}

	// A new watchtower can't tell the two chains apart, unless it knows a recent key.
	config.Dir = watchtower.Dir(t.TempDir())
	config.KnownKey = f.Key.Public()
	config.Mirrors = config.Mirrors[2:]
	err := must.Get(watchtower.New(config)).Sync(t.Context())
	if got := publicFiles(t, config.Dir); !errors.Is(err, pool.ErrInvalid) || len(got) > 0 {
		t.Errorf("a new watchtower with a known key stores %q of a forged chain (error: %v), want nothing", got, err)
	}
}

// The watchtower can't tell which fork it saw first, so its advice has to work for both.
func TestForkFailsTheHealthCheckUntilItsAdviceIsFollowed(t *testing.T) {
	const passAddress, emptyDirectory = "as --known-address", "move the contents of its directory"
	f := pooltest.New(t)
	beforeFork := f.Key.Public()
	forged := snapshot(t, f)
	forged.Rotate("thief")
	forged.Publish(addCarry(forged))
	f.Rotate("second")
	f.Publish(addCarry(f))

	for name, first := range map[string]*pooltest.Federation{"real first": f, "forged first": forged} {
		t.Run(name, func(t *testing.T) {
			wt, config := newWatchtower(t, f, first.Dir)
			mustSync(t, wt)
			want := func(when, advice string) {
				t.Helper()
				// The status has the errors of these two calls.
				_ = wt.Sync(t.Context())
				_ = wt.Send(t.Context())
				response := httptest.NewRecorder()
				wt.ServeHealth(response, nil)

				isHealthy := response.Code == http.StatusOK
				if body := response.Body.String(); isHealthy != (advice == "") || !strings.Contains(body, advice) {
					t.Fatalf("%s, /health returned %d %s, want the advice %q", when, response.Code, body, advice)
				}
			}
			restart := func(known [32]byte) {
				config.KnownKey = known
				wt = must.Get(watchtower.New(config))
			}

			other := map[*pooltest.Federation]*pooltest.Federation{f: forged, forged: f}[first]
			flaky := httptest.NewServer(other.Dir)
			config.Mirrors = append(config.Mirrors, flaky.URL)
			restart([32]byte{})
			want("with both forks", passAddress)
			flaky.Close()
			want("after the other fork went offline", passAddress)

			config.Mirrors[1] = serve(t, other.Dir)
			restart(beforeFork)
			want("with an address that both forks have", passAddress)

			restart(f.Key.Public())
			if first == forged {
				want("with the current address", emptyDirectory)
				config.Dir = watchtower.Dir(t.TempDir())
				restart(f.Key.Public())
			}
			want("after following the advice", "")
			if got, want := wt.Status().Statement, must.Get(pool.FetchLatest(f.Dir)); got != want {
				t.Errorf("the watchtower has statement %v, want the real one, %v", got, want)
			}
		})
	}
}

// A faulty member hands out the newest statement, and withholds the fallback payout that it names.
func TestLateWatchtowerGetsWithheldFallback(t *testing.T) {
	f := pooltest.New(t)
	entry := addCarry(f)
	f.Publish(entry)
	early, earlyConfig := newWatchtower(t, f, f.Dir)
	mustSync(t, early)
	f.Publish(entry)
	if err := f.Dir.Remove(pool.FallbackDir(entry.Fallback)); err != nil {
		t.Fatal(err)
	}

	late, config := newWatchtower(t, f, f.Dir)
	if err := late.Sync(t.Context()); err == nil || late.Status().Missing != 1 {
		t.Fatalf("Sync without the fallback payout = %v with the status %+v, want an error and 1 missing",
			err, late.Status())
	}
	config.Mirrors = []string{serve(t, earlyConfig.Dir)}
	late = must.Get(watchtower.New(config))
	if err := late.Sync(t.Context()); !errors.Is(err, pool.ErrStale) || late.Status().Missing != 0 {
		t.Errorf("Sync with the earlier watchtower = %v with the status %+v, want ErrStale and nothing missing",
			err, late.Status())
	}
}

func TestHealthNamesEachProblemButNoHost(t *testing.T) {
	f := pooltest.New(t)
	wt, config := newWatchtower(t, f, f.Dir)
	want := func(problems ...string) {
		t.Helper()
		// The status has the errors of these two calls.
		_ = wt.Sync(t.Context())
		_ = wt.Send(t.Context())
		response := httptest.NewRecorder()
		wt.ServeHealth(response, nil)

		code := http.StatusOK
		if len(problems) > 0 {
			code = http.StatusServiceUnavailable
		}
		if response.Code != code {
			t.Errorf("the health check returned status %d, want %d", response.Code, code)
		}
		if got := wt.Status().Problems(); len(got) != len(problems) {
			t.Errorf("the problems are %q, want %q", got, problems)
		}

		body := response.Body.String()
		for _, problem := range problems {
			if !strings.Contains(body, problem) {
				t.Errorf("the health check returned %s, want %q in it", body, problem)
			}
		}
		if strings.Contains(body, "127.0.0.1") {
			t.Errorf("the health check returned %s, want no host in it", body)
		}
	}

	want("no statement", "none of the mirrors")

	f.Height = 100
	f.Publish()
	want("over two days old")

	f.Height = 500
	f.Publish(addCarry(f))
	want()

	f.TheftWarning = true
	f.Publish()
	want("keys may be stolen")
	wt = must.Get(watchtower.New(config))
	want("keys may be stolen")
	f.TheftWarning = false
	f.Publish()
	want()

	withheld := addCarry(f)
	if err := f.Dir.Remove(pool.FallbackDir(withheld.Fallback)); err != nil {
		t.Fatal(err)
	}
	f.Publish(withheld)
	config.Backend.(*fakeNode).notReady = errors.New("127.0.0.1 is syncing")
	want("missing the fallback payout or balance table for 1 UTXOs", "none of the mirrors", "node is not ready")
}
