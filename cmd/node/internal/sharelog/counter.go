// Package sharelog follows the share log of an unmodified ckpool, and states the miners' weights for each block: the
// last W of accepted work, ending with the share that is the block (PPLNS). It verifies no share.
//
// The log has one file for each job. The counter merges their lines by time into its own journal, and slides a window
// of sums over that journal. For a block it moves a copy of the window back to the block's share, so no line is parsed
// twice, and memory does not grow with the number of shares.
package sharelog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"go.etcd.io/bbolt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/pool"
)

// pollInterval is the longest time by which the miners' page lags. An answer does not wait for a poll.
const pollInterval = 5 * time.Second

// Config configures a [Counter]. All fields are required.
type Config struct {
	// Logs is ckpool's logdir, which is only read. Folder holds the counter's own files.
	Logs, Folder string

	// Window is W, as a sum of share difficulties. A new value applies to the blocks that have no answer yet.
	Window float64

	Network bitcoin.Network

	// Block asks a Bitcoin node for a block. The log does not say which shares are blocks, nor what they pay.
	Block func(context.Context, chainhash.Hash) (*wire.MsgBlock, error)

	Log *slog.Logger
}

// A Counter counts the shares of one log. It is safe for concurrent use.
type Counter struct {
	cfg Config
	db  *bbolt.DB

	// mu guards the other fields. After Open, only follow writes them.
	mu      sync.Mutex
	journal journal
	window  window
	files   map[string]*logFile // by HEIGHT/JOB.sharelog
	changed map[string]bool     // the names whose entries in files differ from the database

	// logins holds each login that has an accepted share, and numbers gives its index. The database has the first
	// savedLogins of them.
	logins      []login
	numbers     map[string]uint32
	savedLogins int

	// problem is why the last poll has failed, or nil. It is public, so it never quotes the log.
	problem error
}

// A login is a user name of the log, with the address at which it is paid, or "" if it cannot be paid.
type login struct{ name, address string }

// Open resumes the count in cfg.Folder, or begins one. It does not read the log yet.
func Open(cfg Config) (*Counter, error) {
	if isPossible := cfg.Window >= 1/finestScale && cfg.Window <= maxWork; !isPossible {
		return nil, hint.New("the window must be from 0.000001 to 1e18", "give a sum of share difficulties")
	}
	if _, err := os.ReadDir(cfg.Logs); err != nil {
		return nil, hint.Add(err, "name ckpool's logdir, and start ckpool with -L")
	}
	if err := os.MkdirAll(cfg.Folder, 0o700); err != nil {
		return nil, err
	}
	db, err := bbolt.Open(filepath.Join(cfg.Folder, databaseName), 0o600, &bbolt.Options{Timeout: time.Millisecond})
	if err != nil {
		return nil, hint.Add(fmt.Errorf("lock and open %s: %w", databaseName, err),
			"check that no other counter uses %s", cfg.Folder)
	}
	c := &Counter{
		cfg: cfg, db: db, window: newWindow(cfg.Window),
		files: make(map[string]*logFile), changed: make(map[string]bool), numbers: make(map[string]uint32),
	}
	if err := c.load(); err != nil {
		_ = c.Close() // The first error is the cause.
		return nil, hint.Add(err, "delete %s to count the log anew", filepath.Join(cfg.Folder, journalName))
	}
	return c, nil
}

// Close releases the folder. Every poll has saved its progress already.
func (c *Counter) Close() error { return errors.Join(c.journal.file.Close(), c.db.Close()) }

// Run follows the log until ctx ends, and logs each new problem once.
func (c *Counter) Run(ctx context.Context) {
	var logged string
	for again := true; again; again = repeat.Pause(ctx, pollInterval) {
		switch err := c.poll(ctx); {
		case ctx.Err() != nil:
		case err == nil && logged != "":
			logged = ""
			c.cfg.Log.Info("the share log is counted again")
		case err != nil && err.Error() != logged:
			logged = err.Error()
			c.cfg.Log.Error("new blocks get no weights", "err", hint.Inline(err))
		}
	}
}

func (c *Counter) poll(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.follow(ctx)
}

// follow counts the new lines, and saves its progress even if it then meets a problem. The caller holds mu.
func (c *Counter) follow(ctx context.Context) error {
	problem := c.merge(ctx, time.Now())
	if err := c.save(); err != nil {
		problem = fmt.Errorf("save the count: %w", err)
	} else if err := c.window.moveTo(&c.journal, c.journal.Count); err != nil {
		problem = err
	}
	if ctx.Err() == nil {
		c.problem = problem
	}
	return problem
}

// number returns the index of a login in c.logins, and adds the login if it is new.
func (c *Counter) number(name string) uint32 {
	n, ok := c.numbers[name]
	if !ok {
		n = uint32(len(c.logins))
		c.numbers[name], c.logins = n, append(c.logins, login{name, c.addressOf(name)})
	}
	return n
}

func (c *Counter) addressOf(name string) string {
	if id := pool.ParseAccount(c.cfg.Network, name); id != pool.NoAccount {
		return id.Text(c.cfg.Network)
	}
	return ""
}
