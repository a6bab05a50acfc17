package funds

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/base/blocking"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

const (
	// sourceTimeout limits each request to the pool node.
	sourceTimeout = 30 * time.Second

	// gracePeriod is how long a public file is kept once statements no longer need it, so mirrors can finish copying.
	gracePeriod = 7 * 24 * time.Hour

	// maxUnneededSize is the maximum size in bytes of the file that tracks unneeded files.
	maxUnneededSize = 64 << 20
)

// config converts p to the core's pool settings. Requests to the pool node are canceled when ctx is done.
func (p PoolConfig) config(ctx context.Context, dir datadir.Dir, log *slog.Logger) (wiring.PoolConfig, error) {
	publicDir, err := filepath.Abs(cmp.Or(p.Dir, dir.PublicPath())) // the working directory may change later
	if err != nil {
		return wiring.PoolConfig{}, fmt.Errorf("create the pool's public directory: %w", err)
	}
	if err := durable.MakePublicDir(publicDir); err != nil {
		return wiring.PoolConfig{}, fmt.Errorf("create the pool's public directory: %w", err)
	}

	cfg := wiring.PoolConfig{
		Publisher:    newPublisher(publicDir, dir.UnneededPath(), log),
		MaxAccounts:  p.MaxAccounts,
		PublishDelay: milliseconds(p.PublishDelay),
	}
	if p.Shares != nil {
		cfg.Source = source{ctx, p.Shares}
	}
	return cfg, nil
}

// A source implements poolstate.Source. It returns within sourceTimeout even if the application's callback hangs or
// panics.
type source struct {
	memberCtx context.Context
	shares    func(ctx context.Context, block chainhash.Hash) (pool.Shares, error)
}

func (s source) Shares(block chainhash.Hash) (pool.Shares, error) {
	ctx, cancel := context.WithTimeout(s.memberCtx, sourceTimeout)
	defer cancel()

	shares, err := blocking.Interruptible(ctx, func() (_ pool.Shares, err error) {
		defer func() {
			if value := recover(); value != nil {
				err = fmt.Errorf("the share source panicked: %v", value)
			}
		}()
		return s.shares(ctx, block)
	})
	if err != nil && ctx.Err() != nil {
		return pool.Shares{}, fmt.Errorf("the pool node did not respond: %w", ctx.Err())
	}
	return shares, err
}

// A publisher implements poolstate.Publisher on top of a directory. Files are written atomically, and only
// pool.LatestName is ever replaced.
type publisher struct {
	dir watchtower.Dir
	log *slog.Logger

	// mu stops Retain from deleting a directory while Publish is relying on its existing files.
	mu sync.Mutex

	// unneeded maps each file or directory that statements no longer refer to, such as "fallbacks/ID", to how long it
	// had been unneeded as of prunedAt. Only time while the member is running counts, so a wall clock jump can't
	// trigger a deletion. The map is saved at unneededPath, outside the public directory, so that grace periods survive
	// a restart.
	unneeded     map[string]time.Duration
	unneededPath string
	prunedAt     time.Time // time of the last prune, or of startup
}

func newPublisher(dir, unneededPath string, log *slog.Logger) *publisher {
	p := &publisher{dir: watchtower.Dir(dir), log: log, unneededPath: unneededPath, prunedAt: time.Now()}
	raw, err := durable.Read(unneededPath, maxUnneededSize)
	if err == nil {
		err = json.Unmarshal(raw, &p.unneeded)
	}
	if err != nil {
		p.unneeded = nil // restart every file's grace period
	}
	return p
}

func (p *publisher) Publish(files []pool.File) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, file := range files {
		delete(p.unneeded, file.Name)
		delete(p.unneeded, path.Dir(file.Name))
	}
	return p.dir.Publish(files...)
}

func (p *publisher) Has(name string) (bool, error) { return p.dir.Has(name) }

func (p *publisher) Retain(names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.prune(time.Now(), slices.Sorted(slices.Values(names))); err != nil {
		p.log.Warn("failed to delete old pool files", "err", err)
	}
}

// prune deletes files that have been unneeded for the whole grace period. It only touches names that the pool could
// have written. needed must be sorted.
func (p *publisher) prune(now time.Time, needed []string) error {
	present, err := fs.Glob(os.DirFS(string(p.dir)), "*/*")
	problems := []error{err}
	unneeded := make(map[string]time.Duration)
	for _, name := range present {
		isOurs := slices.ContainsFunc([]string{name, name + "/index", name + "/root"}, pool.IsPublicName)
		if _, isNeeded := slices.BinarySearch(needed, name); isNeeded || !isOurs {
			continue
		}

		age, isKnown := p.unneeded[name]
		if isKnown {
			age += now.Sub(p.prunedAt)
		}
		if age < gracePeriod {
			unneeded[name] = age
		} else {
			problems = append(problems, p.dir.Remove(name))
		}
	}

	p.unneeded = unneeded
	p.prunedAt = now
	raw, err := json.Marshal(unneeded)
	if err == nil {
		err = durable.Replace(p.unneededPath, raw, 0o600)
	}
	return errors.Join(append(problems, err)...)
}
