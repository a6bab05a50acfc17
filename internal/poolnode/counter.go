package poolnode

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/hint"

	"github.com/btcsuite/btcd/chainhash/v2"
)

const (
	// CountPeriod is how often hydrapool saves its counters, and how often a Counter should read them.
	CountPeriod = 5 * time.Second

	// A tally is kept each hour for a week: as long as hydrapool itself keeps shares.
	tallyPeriod = time.Hour
	maxTallies  = 7 * 24

	// maxAnswers bounds the blocks whose answers are kept: anybody who reaches the listener can ask for any hash.
	maxAnswers = 1000
)

// A Counter answers members with source = "hydrapool" who worked for a block. It runs beside a hydrapool server.
//
// Hydrapool's API has shares without addresses. But the server saves the difficulty of all shares of each
// address to a file, and replaces that every few seconds. A Counter follows these numbers. The work of the
// last seven days counts for a block. The first question about a block fixes the answer, so that all members get the
// same.
type Counter struct {
	stats  string // file of hydrapool
	folder string

	mu sync.Mutex
	tally
	saved time.Time // when the newest tally was kept; zero: there is none
}

// tally is how far the work of each address was counted.
type tally struct {
	Seen map[string]uint64 `json:"seen"` // hydrapool's own number
	Work map[string]uint64 `json:"work"` // since counting began
}

// NewCounter returns a Counter for the server whose configuration has this stats_dir. It keeps its files in folder,
// and goes on from what it finds there.
func NewCounter(statsDir, folder string) (*Counter, error) {
	c := &Counter{stats: filepath.Join(statsDir, "pool", "pool_stats.json"), folder: folder}
	for _, dir := range []string{c.tallies(), c.answers()} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, err
		}
	}
	kept, err := oldestFirst(c.tallies())
	if err != nil {
		return nil, err
	}
	if len(kept) > 0 {
		newest := kept[len(kept)-1]
		if c.tally, err = readTally(newest.path); err != nil {
			return nil, err
		}
		c.saved = newest.time
	}
	return c, nil
}

func (c *Counter) tallies() string { return filepath.Join(c.folder, "tallies") }
func (c *Counter) answers() string { return filepath.Join(c.folder, "blocks") }

func readTally(path string) (t tally, _ error) {
	data, err := durable.Read(path, maxAnswer)
	if err == nil {
		err = json.Unmarshal(data, &t)
	}
	if err != nil {
		return t, hint.Add(fmt.Errorf("read what was counted: %w", err), "move %s away: then the hour before it counts again", path)
	}
	return t, nil
}

// Count reads the server's numbers.
func (c *Counter) Count(now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.count(now)
}

func (c *Counter) count(now time.Time) error {
	data, err := durable.Read(c.stats, maxAnswer)
	if err != nil {
		return hint.Add(err, "give the folder that stats_dir names in hydrapool's configuration")
	}
	var stats struct {
		Users map[string]struct {
			Difficulty uint64 `json:"shares_valid_total"`
		} `json:"users"`
	}
	if err := json.Unmarshal(data, &stats); err != nil || stats.Users == nil {
		return hint.Add(errors.Join(fmt.Errorf("%s has no users", c.stats), err), "see that hydrapool wrote it; version 2.4 does")
	}
	if c.Seen == nil {
		c.tally = tally{make(map[string]uint64), make(map[string]uint64)}
	}
	for address, user := range stats.Users {
		seen, known := c.Seen[address]
		switch {
		case !known:
			// A miner that was away while counting began may come back with a year of work, of which nobody
			// knows when it was. A new one loses its first seconds by this.
		case user.Difficulty >= seen:
			c.Work[address] += user.Difficulty - seen
		case user.Difficulty < seen/2:
			c.Work[address] += user.Difficulty // the server started again without this miner, and forgot it
		default:
			continue // the server crashed and lost its last seconds
		}
		c.Seen[address] = user.Difficulty
	}
	if now.Sub(c.saved) < tallyPeriod {
		return nil
	}
	body, err := json.Marshal(c.tally)
	if err != nil {
		return err
	}
	if err := durable.Replace(filepath.Join(c.tallies(), strconv.FormatInt(now.Unix(), 10)+".json"), body, 0o644); err != nil {
		return err
	}
	c.saved = now
	return prune(c.tallies(), maxTallies)
}

// payout returns who worked for a block, as Parse reads it. The error is ErrNotYet if nothing was counted.
func (c *Counter) payout(now time.Time, block chainhash.Hash) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	path := filepath.Join(c.answers(), block.String()+".json")
	if body, err := os.ReadFile(path); !errors.Is(err, os.ErrNotExist) {
		return body, err
	}
	if err := c.count(now); err != nil {
		return nil, err
	}
	kept, err := oldestFirst(c.tallies())
	if err != nil {
		return nil, err
	}
	if len(kept) == 0 {
		return nil, ErrNotYet
	}
	start, err := readTally(kept[0].path)
	if err != nil {
		return nil, err
	}
	weights := &table{rows: make(map[string]uint64)}
	for address, work := range c.Work {
		if done := work - start.Work[address]; done > 0 && done < math.MaxInt64 {
			// Without checks by the server a miner's name can be anything: nobody could be paid to it.
			_ = weights.add(address, strconv.FormatUint(done, 10))
		}
	}
	if weights.sum == 0 {
		return nil, ErrNotYet
	}
	body, err := json.Marshal(map[string]any{"version": 1, "block": block.String(), "window": "work since " + kept[0].time.UTC().Format(time.RFC3339), "weights": weights.rows})
	if err != nil {
		return nil, err
	}
	if err := durable.Replace(path, body, 0o644); err != nil {
		return nil, err
	}
	return body, prune(c.answers(), maxAnswers)
}

// ServeHTTP answers /payout?block=HASH: JSON as Parse reads it, or status 503 if it is too early.
func (c *Counter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	text := r.URL.Query().Get("block")
	block, err := chainhash.NewHashFromStr(text)
	switch {
	case r.URL.Path != "/payout":
		http.NotFound(w, r)
		return
	case err != nil || len(text) != 2*chainhash.HashSize:
		http.Error(w, "block must be the 64 digits of a block's hash", http.StatusBadRequest)
		return
	}
	body, err := c.payout(time.Now(), *block)
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(map[string]string{"error": err.Error()}) // the caller may be gone
		return
	}
	_, _ = w.Write(body)
}

type keptFile struct {
	path string
	time time.Time
}

// oldestFirst lists the finished files of a folder by age.
func oldestFirst(dir string) (out []keptFile, _ error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasSuffix(e.Name(), ".json") {
			f := keptFile{filepath.Join(dir, e.Name()), info.ModTime()}
			if at, err := strconv.ParseInt(strings.TrimSuffix(e.Name(), ".json"), 10, 64); err == nil { // a copy has another time
				f.time = time.Unix(at, 0)
			}
			out = append(out, f)
		}
	}
	slices.SortStableFunc(out, func(a, b keptFile) int { return cmp.Or(a.time.Compare(b.time), strings.Compare(a.path, b.path)) })
	return out, nil
}

// prune removes all files but the newest.
func prune(dir string, keep int) error {
	files, err := oldestFirst(dir)
	if err != nil {
		return err
	}
	for _, f := range files[:max(0, len(files)-keep)] {
		if err := os.Remove(f.path); err != nil {
			return err
		}
	}
	return nil
}
