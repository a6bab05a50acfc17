// Package sharelog follows the share log of an unmodified ckpool and computes the miners' weights for each block using
// PPLNS: the last W of accepted work, ending with the share that solved the block. It doesn't verify shares.
//
// The log has one file per job. Shares are ordered by height, job and line. Timestamps are ignored because the clock
// can jump backward. The tracker remembers each file's checksum and work, and slides a window of per-login totals over
// the files, so its memory and disk usage don't grow with the number of shares.
//
// A block's weights, called its answer, are computed once and stored so that every member fetches the same bytes. Most
// polls only read the newest files. After a new block, after anything unexpected, and every ten minutes, the tracker
// runs a survey instead, listing the whole log and checking each file for changes.
package sharelog

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"go.etcd.io/bbolt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/pool"
)

// pollInterval is how far the answers and the miners' page may lag behind the log.
const pollInterval = 5 * time.Second

// Config configures a [Tracker]. All fields are required.
type Config struct {
	// Logs is ckpool's logdir, which the tracker only reads. Dir is the directory for the tracker's own files.
	Logs, Dir string

	// Window is W, as a sum of share difficulties. Changing it only affects blocks that don't have an answer yet.
	Window float64

	// MaxDiff is the highest difficulty that ckpool assigns to a miner. A share is worth MaxDiff if its hash reaches
	// that difficulty, and nothing otherwise. We can't weight shares by their assigned difficulty, because ckpool lets
	// a miner raise it after finding a hash.
	MaxDiff float64

	Network bitcoin.Network

	// Node is a Bitcoin node. It's needed because the log doesn't say which shares solved a block or what they paid.
	Node interface {
		BlockHashAt(ctx context.Context, height int32) (chainhash.Hash, error)
		Block(ctx context.Context, hash chainhash.Hash) (*wire.MsgBlock, error)
	}

	Log *slog.Logger
}

// A Tracker counts the shares in one log. Its handler is safe to use while it's running.
type Tracker struct {
	cfg   Config
	db    *bbolt.DB
	shown atomic.Pointer[view] // the result of the last poll

	// The remaining fields are only used by polls.
	files    []*logFile               // in counting order
	changed  map[job]*logFile         // entries that differ from the database; nil if deleted
	listedAt time.Time                // when the log's directories were last listed
	blocks   map[int32]chainhash.Hash // best-chain hashes at the files' heights; zero above the tip
	window   window                   // updated by moveWindow
	buffer   *bufio.Reader            // reused by each scan

	// surveyedAt is the time of the last survey if it found the log intact and every block answered, or else zero.
	surveyedAt time.Time

	// addresses caches the addresses of recent logins, since decoding is more expensive than counting.
	addresses map[string]string

	bounds      bounds
	savedBounds bounds // the bounds last written by save
}

// Open resumes tracking from cfg.Dir, or starts from scratch. It doesn't read the log yet.
func Open(cfg Config) (*Tracker, error) {
	isPossible := cfg.MaxDiff > 0 && cfg.Window >= cfg.MaxDiff && cfg.Window/cfg.MaxDiff <= maxWindow
	if !isPossible {
		return nil, hint.New("--maxdiff must be positive, and --window must be 1 to 1e15 times as large",
			"use ckpool's maxdiff, and a window such as twice the network difficulty")
	}
	if _, err := os.ReadDir(cfg.Logs); err != nil {
		return nil, hint.Add(err, "pass ckpool's logdir, and run ckpool with -L")
	}

	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	db, err := bbolt.Open(filepath.Join(cfg.Dir, databaseName), 0o600, &bbolt.Options{Timeout: time.Millisecond})
	if err != nil {
		return nil, hint.Add(fmt.Errorf("lock and open %s: %w", databaseName, err),
			"check that no other share tracker is using %s", cfg.Dir)
	}

	t := &Tracker{
		cfg:       cfg,
		db:        db,
		window:    newWindow(cfg),
		listedAt:  loadListed(cfg.Dir),
		changed:   make(map[job]*logFile),
		addresses: make(map[string]string),
		buffer:    bufio.NewReaderSize(nil, bufferSize),
	}
	loadErr := db.Update(t.load)
	syncErr := durable.SyncDir(cfg.Dir)
	if err := cmp.Or(loadErr, syncErr); err != nil {
		_ = t.Close() // the first error is the one to report
		return nil, hint.Add(err, "restore %s from a backup", cfg.Dir)
	}

	t.shown.Store(&view{Network: cfg.Network, Window: t.window.size, MaxDiff: cfg.MaxDiff})
	return t, nil
}

// Close releases the directory. There's nothing to flush, since each poll saves its own progress.
func (t *Tracker) Close() error { return t.db.Close() }

// Run follows the log until ctx is done, logging each new problem once.
func (t *Tracker) Run(ctx context.Context) {
	var logged string // text of the current problem, if any
	for {
		err := t.poll(ctx)
		switch {
		case ctx.Err() != nil:
			// The poll was interrupted, so its result says nothing about the log.
		case err == nil && logged != "":
			logged = ""
			t.cfg.Log.Info("resumed counting the share log")
		case err != nil && err.Error() != logged:
			logged = err.Error()
			t.cfg.Log.Error("share tracking failed; blocks may not get weights", "err", hint.Inline(err))
		}

		if !repeat.Pause(ctx, pollInterval) {
			return
		}
	}
}

// poll processes the log once. It saves its progress even if it runs into a problem.
func (t *Tracker) poll(ctx context.Context) error {
	v := *t.shown.Load()
	followErr := t.follow(ctx, &v)
	orphansErr := t.markOrphans()
	saveErr := t.save()
	problem := cmp.Or(followErr, orphansErr, saveErr)
	if len(t.changed) == 0 { // all listed files are saved
		listedErr := t.saveListed()
		problem = cmp.Or(problem, listedErr)
	}

	v.Problem = public(problem)
	if ctx.Err() == nil {
		t.shown.Store(&v)
	}
	return problem
}

// follow counts new lines, stores answers for new blocks, and describes the current window in v.
func (t *Tracker) follow(ctx context.Context, v *view) error {
	if err := t.accept(); err != nil {
		return err
	}
	if t.followNewest(ctx, v) {
		return nil
	}

	t.surveyedAt = time.Time{}
	if err := t.list(); err != nil {
		return err
	}

	// Query the node first, so that the survey sees every line written before a block was found.
	nodeErr := t.followChain(ctx)
	if err := t.survey(ctx); err != nil {
		return err
	}
	if len(t.files) == 0 {
		return nil
	}

	isDone, blockErr := t.answerBlocks(ctx)
	if err := t.showWindow(ctx, v); err != nil {
		return err
	}
	if isDone && nodeErr == nil {
		t.bounds.Needed = t.window.oldest
		if !t.isMissingBlock() {
			t.surveyedAt = time.Now()
		}
	}
	return cmp.Or(nodeErr, blockErr)
}

// showWindow moves the window to the end of the log and describes it in v.
func (t *Tracker) showWindow(ctx context.Context, v *view) error {
	last := t.files[len(t.files)-1]
	if err := t.moveWindow(ctx, last, last.Work); err != nil {
		return err
	}
	v.Oldest = t.window.oldest.Height
	v.Newest = last.Modified.UTC()
	t.describeWindow(v)
	return nil
}

// payee returns the address for a login, quoted as in the log, or "" if it has none. Only polls may call it.
func (t *Tracker) payee(login string) string {
	address, ok := t.addresses[login]
	if !ok {
		address = t.addressOf(loginText(login))
		t.addresses[login] = address
	}
	return address
}

func (t *Tracker) addressOf(name string) string {
	if id := pool.ParseAccount(t.cfg.Network, name); id != pool.NoAccount {
		return id.Text(t.cfg.Network)
	}
	return ""
}
