//nolint:forbidigo // time.Sleep stands in for the network's delay
package watchtower_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/server/httpd"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

const roundTrip = 100 * time.Millisecond

func publishRewards(tb testing.TB, rewards, miners int) *pooltest.Federation {
	f := pooltest.New(tb)
	var entries []pool.Entry
	for reward := range rewards {
		owners := make(map[string]bitcoin.Sat)
		for i := range miners {
			owners[pooltest.Miner(fmt.Sprint(i))] = bitcoin.Sat(300_000 + reward)
		}
		entries = append(entries, f.Add(f.UTXO(owners), pool.Provisional))
	}
	f.Publish(entries...)
	return f
}

func TestLargeRewardIsCopiedWithBoundedConcurrency(t *testing.T) {
	f := publishRewards(t, 1, pool.BatchSize+1)
	want := publicFiles(t, f.Dir)
	shard := want[slices.IndexFunc(want, func(name string) bool { return strings.HasPrefix(name, "balances/") })]

	for _, c := range []struct {
		name     string
		limit    int    // the mirror refuses any more concurrent requests
		withheld string // part of the name of a file that's missing during the first poll
		polls    int    // the most that may be needed
	}{
		{name: "a mirror that allows 16 requests", limit: 16, polls: 1},
		{name: "a mirror that allows 4 requests", limit: 4, polls: 1},
		{name: "a late shard", limit: 16, withheld: shard, polls: 2},
		{name: "a late leaf", limit: 16, withheld: "/root-0", polls: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			var polls, running atomic.Int32
			watchtower.UseTransport(t, inMemory{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if int(running.Add(1)) > c.limit {
					running.Add(-1)
					w.WriteHeader(http.StatusServiceUnavailable)
					return
				}
				defer running.Add(-1)

				time.Sleep(roundTrip)
				if c.withheld != "" && polls.Load() == 1 && strings.HasSuffix(r.URL.Path, c.withheld) {
					http.NotFound(w, r)
					return
				}
				f.Dir.ServeHTTP(w, r)
			})})
			dir := watchtower.Dir(t.TempDir())

			synctest.Test(t, func(t *testing.T) {
				wt := must.Get(watchtower.New(watchtower.Config{
					Federation: f.ID, Mirrors: []string{"http://mirror"}, Dir: dir, Backend: new(fakeNode),
				}))
				start := time.Now()
				for polls.Add(1); wt.Sync(t.Context()) != nil; polls.Add(1) {
					if int(polls.Load()) == c.polls || wt.Status().Missing != 1 {
						t.Fatalf("after %d polls, the status is %+v", polls.Load(), wt.Status())
					}
				}
				if took := time.Since(start); took > time.Duration(len(want)/2)*roundTrip {
					t.Errorf("copying %d files took %v, want at most half a round trip each", len(want), took)
				}
			})

			if got := publicFiles(t, dir); !slices.Equal(got, want) {
				t.Errorf("the watchtower has %d files, want %d", len(got), len(want))
			}
		})
	}
}

// BenchmarkDistantMirror copies three rewards of 1,000 miners from a member's HTTP server that's 100 ms away. That
// server closes the connection after each file, so a request takes two round trips.
func BenchmarkDistantMirror(b *testing.B) {
	f := publishRewards(b, 3, 1000)
	var requests atomic.Int64
	server := httpd.Server{Name: "mirror", Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		time.Sleep(2 * roundTrip)
		f.Dir.ServeHTTP(w, r)
	})}
	listener := must.Get(new(net.ListenConfig).Listen(b.Context(), "tcp", "127.0.0.1:0"))
	ctx, stop := context.WithCancel(b.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()
	serving.Go(func() { must.Do(b, server.Serve(ctx, listener)) })

	for b.Loop() {
		wt := must.Get(watchtower.New(watchtower.Config{
			Federation: f.ID,
			Mirrors:    []string{"http://" + listener.Addr().String()},
			Dir:        watchtower.Dir(b.TempDir()),
			Backend:    new(fakeNode),
		}))
		if err := wt.Sync(ctx); err != nil {
			b.Fatalf("after %d requests: %v", requests.Load(), err)
		}
	}
	b.ReportMetric(float64(requests.Load())/float64(b.N), "requests/op")
}

// 'pool watchtower --once' polls for as long as Copied grows, so it would never exit on a full disk.
func TestFailedWriteIsNotProgress(t *testing.T) {
	f := publishRewards(t, 1, 3)
	watchtower.UseTransport(t, inMemory{f.Dir})
	dir := t.TempDir()
	must.Do(t, os.Symlink("unmounted", filepath.Join(dir, "balances")))
	wt := must.Get(watchtower.New(watchtower.Config{
		Federation: f.ID, Mirrors: []string{"http://mirror"}, Dir: watchtower.Dir(dir), Backend: new(fakeNode),
	}))
	_ = wt.Sync(t.Context()) // stores the other files
	before := wt.Copied()

	err := wt.Sync(t.Context())

	if err == nil || wt.Status().Missing == 0 || wt.Copied() != before {
		t.Errorf("Sync = %v with %d entries missing and %d files copied, want an error, a missing entry and no copies",
			err, wt.Status().Missing, wt.Copied()-before)
	}
}

// On a nearly full disk, each poll may replace the small "latest" file, and then fail to save the state.
func TestRewrittenFileIsNotProgress(t *testing.T) {
	f := publishRewards(t, 1, 3)
	watchtower.UseTransport(t, inMemory{f.Dir})
	dir := t.TempDir()
	wt := must.Get(watchtower.New(watchtower.Config{
		Federation: f.ID, Mirrors: []string{"http://mirror"}, Dir: watchtower.Dir(dir), Backend: new(fakeNode),
	}))
	must.Do(t, os.Mkdir(filepath.Join(dir, "watchtower-state"), 0o700))
	_ = wt.Sync(t.Context()) // stores the statement
	before := wt.Copied()

	err := wt.Sync(t.Context())

	if err == nil || wt.Copied() != before {
		t.Errorf("Sync = %v with %d files copied, want an error and no copies", err, wt.Copied()-before)
	}
}
