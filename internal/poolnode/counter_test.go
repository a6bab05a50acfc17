package poolnode

import (
	"errors"
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/hint"
)

// hydrapoolStats writes what a hydrapool server saves of its miners, as version 2.4 writes it.
func hydrapoolStats(t *testing.T, dir string, difficulty map[string]uint64) {
	t.Helper()
	var users []string
	for address, n := range difficulty {
		users = append(users, fmt.Sprintf(`
    %q: {
      "last_share_at": 1766536800,
      "shares_valid_total": %d,
      "workers": {
        "rig1": {"last_share_at": 1766536800, "shares_valid_total": 12, "active": true, "best_share": 7, "best_share_ever": 7}
      },
      "best_share": 81231,
      "best_share_ever": 81231
    }`, address, n))
	}
	text := fmt.Sprintf(`{
  "start_time": 1766450000,
  "lastupdate": 1766536800,
  "accepted_total": 1234,
  "accepted_difficulty_total": 56789,
  "rejected_total": 1,
  "best_share": 81231,
  "best_share_ever": 81231,
  "users": {%s
  },
  "pool_difficulty": 0
}`, strings.Join(users, ","))
	if err := os.MkdirAll(filepath.Join(dir, "pool"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "pool", "pool_stats.json"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestCounter: members learn from a hydrapool server who worked for a block, and all get the same answer.
func TestCounter(t *testing.T) {
	stats, folder := t.TempDir(), t.TempDir()
	if c, err := NewCounter(stats, folder); err != nil || hint.Of(c.Count(time.Now())) == "" {
		t.Errorf("without hydrapool's file: %v", err)
	}
	hydrapoolStats(t, stats, map[string]uint64{"old": 1_000_000, "away": 500})
	var c *Counter
	var ask Source
	start := func() {
		t.Helper()
		var err error
		if c, err = NewCounter(stats, folder); err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(c)
		t.Cleanup(server.Close)
		if ask, err = New(Config{Kind: "hydrapool", URL: server.URL}); err != nil {
			t.Fatal(err)
		}
	}
	count := func(difficulty map[string]uint64) {
		t.Helper()
		hydrapoolStats(t, stats, difficulty)
		if err := c.Count(time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	wants := func(block byte, want map[string]uint64) {
		t.Helper()
		if w := mustWindow(t, ask, chainhash.Hash{block}); !maps.Equal(w.Weights, want) {
			t.Errorf("block %d: %v, want %v", block, w.Weights, want)
		}
	}

	start()
	if _, err := ask.Window(t.Context(), chainhash.Hash{1}); !errors.Is(err, ErrNotYet) {
		t.Errorf("what was done before counting began counts: %v", err)
	}
	long := strings.Repeat("x", maxAddress+1)
	count(map[string]uint64{"old": 1_000_600, "away": 500, "new": 1, long: 1})
	count(map[string]uint64{"old": 1_000_590, "new": 201, long: 50}) // the server crashed, and forgot who was away
	count(map[string]uint64{"old": 1_000_700, "new": 201, "away": 100})
	want := map[string]uint64{"old": 700, "new": 200, "away": 100}
	wants(1, want)
	count(map[string]uint64{"old": 1_001_000, "new": 201, "away": 100})
	wants(1, want)
	wants(2, map[string]uint64{"old": 1000, "new": 200, "away": 100})

	start() // goes on from the last hour
	wants(1, want)
	wants(3, map[string]uint64{"old": 1000, "away": 100})
}

// TestCounterForgets: the work of a week counts.
func TestCounterForgets(t *testing.T) {
	stats, folder := t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(folder, "tallies"), 0o700); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	const hours = 200
	for i := range hours {
		name := fmt.Sprintf("%d.json", now.Add(time.Duration(i-hours)*time.Hour).Unix())
		text := fmt.Sprintf(`{"seen": {"miner": %d}, "work": {"miner": %d}}`, 7000+10*i, 10*i)
		if err := os.WriteFile(filepath.Join(folder, "tallies", name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	hydrapoolStats(t, stats, map[string]uint64{"miner": 7000 + 10*hours})
	c, err := NewCounter(stats, folder)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Count(now); err != nil {
		t.Fatal(err)
	}
	body, err := c.payout(now, answers)
	if err != nil {
		t.Fatal(err)
	}
	if w, err := parseFor(answers, body); err != nil || w.Weights["miner"] != 10*(7*24-1) {
		t.Errorf("%v, %v", w.Weights, err)
	}
}
