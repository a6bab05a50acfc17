// Package keeper runs a keeper, which stores and broadcasts the last wills of a mining pool. A last will is a set of
// presigned, time-locked transactions that pay the miners. Anybody can run a keeper: it needs a Bitcoin node and the
// federation's ID, but no key and no funds.
//
// A keeper copies the pool's files from members or other keepers, verifies them, and can serve them in turn. If the
// federation disappears, the keeper broadcasts the wills when their time locks end. One honest keeper is enough for all
// miners.
//
// Package pool holds the rules, and this package adds HTTP, the disk and the clock. A miner's program can use
// [HTTPMirror] and [Node] with [pool.Check].
package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/pool"
)

const (
	// DefaultInterval is the default of [Config.Interval]. Members publish a will 60 seconds before it is needed.
	DefaultInterval = 20 * time.Second

	// DefaultTimeout is the default of [Config.Timeout].
	DefaultTimeout = 30 * time.Second

	// feeTarget is the confirmation target, in blocks, for the payments of a will.
	feeTarget = 6
)

// Config configures a [Keeper]. The first four fields are required.
type Config struct {
	// Federation is the federation's ID.
	Federation pool.Hash

	// Mirrors holds the http or https URLs below which members or other keepers serve the files. None is trusted.
	Mirrors []string

	// Folder holds the files and the keeper's state. It is created if needed. Only one keeper may use it at a time.
	Folder Folder

	// Backend is the keeper's own node. It should relay TRUC transactions.
	Backend chain.Backend

	// KnownKey is the key of a recent address of the pool, or zero. The keeper refuses statements whose key does not
	// descend from it. Without it, former members could lead a new keeper onto a forged [pool.KeyChain].
	KnownKey [32]byte

	// MinFeeRate is used while the node's estimate is lower or missing. If both are 0, the keeper sends each payment
	// with its lowest presigned fee.
	MinFeeRate bitcoin.SatPerKWU

	// Interval is the time from the start of one poll of a mirror, or of the node, to the start of the next poll.
	Interval time.Duration

	// Timeout bounds one poll of one mirror. The next poll continues with the files that are still missing.
	Timeout time.Duration

	// Client fetches the files; see [HTTPMirror].
	Client *http.Client

	// Log gets a line for each new statement, each transaction sent, each new error and each change of health. Nil
	// means no log.
	Log *slog.Logger
}

// A Keeper keeps and sends the wills of one federation. Its methods are safe for concurrent use.
type Keeper struct {
	config  Config
	mirrors []*mirror
	store   *countingStore

	// mu guards logic and network. It is never held during a request to a mirror.
	mu      sync.Mutex
	logic   *pool.Keeper
	network bitcoin.Network // that of the charter; 0 before the first statement

	// statusMu is separate from mu, so that the status can be read while the node is slow. It may be taken under mu.
	statusMu sync.Mutex
	status   Status
}

// A mirror is polled by one goroutine at a time, which holds mu.
type mirror struct {
	url *url.URL
	mu  sync.Mutex

	// named is the last authentic statement that this mirror reported as its newest, or nil. It is cached to avoid
	// fetching it again.
	named *pool.Verified
}

// A countingStore counts its writes, so that the keeper notices a will that has arrived between two blocks.
type countingStore struct {
	Folder
	writes atomic.Uint64
}

func (s *countingStore) Put(file pool.File) error {
	defer s.writes.Add(1)
	return s.Folder.Put(file)
}

// New returns a keeper that continues with the state in the folder. It contacts nobody.
func New(config Config) (*Keeper, error) {
	if config.Federation == (pool.Hash{}) || len(config.Mirrors) == 0 || config.Folder == "" || config.Backend == nil {
		return nil, errors.New("a keeper needs a federation's ID, a mirror, a folder and a Bitcoin node")
	}
	if config.Interval < 0 || config.Timeout < 0 || config.MinFeeRate < 0 {
		return nil, errors.New("a keeper's interval, time-out and fee rate cannot be negative")
	}
	config.Interval, config.Timeout = cmp.Or(config.Interval, DefaultInterval), cmp.Or(config.Timeout, DefaultTimeout)
	config.Log = cmp.Or(config.Log, slog.New(slog.DiscardHandler))
	config.Client = cmp.Or(config.Client, defaultClient)
	k := &Keeper{config: config, store: &countingStore{Folder: config.Folder}, status: Status{Node: ErrNotPolled}}
	for i, text := range config.Mirrors {
		u, ok := httpURL(text)
		if !ok {
			return nil, fmt.Errorf("mirror %d is not an http or https URL", i+1)
		}
		k.mirrors, k.status.Mirrors = append(k.mirrors, &mirror{url: u}), append(k.status.Mirrors, ErrNotPolled)
	}
	var err error
	if k.logic, err = pool.NewKeeper(config.Federation, k.store); err != nil {
		return nil, fmt.Errorf("folder %s: %w", config.Folder, err)
	}
	if id, _ := k.logic.Latest(); id != (pool.Hash{}) {
		verified, err := pool.FetchStatement(k.store, config.Federation, id)
		if err != nil {
			return nil, fmt.Errorf("folder %s: %w", config.Folder, err)
		}
		k.network = verified.Network
	}
	if err := k.countFiles(); err != nil {
		return nil, fmt.Errorf("folder %s: %w", config.Folder, err)
	}
	return k, nil
}

// Handler serves the keeper's copy of the files, so that it is a mirror for miners and other keepers.
func (k *Keeper) Handler() http.Handler { return k.config.Folder }

// Run polls the mirrors and sends wills until the context ends. Each mirror is polled on its own, so a slow mirror
// delays nothing else. No error stops it; see [Keeper.Status] and [Config.Log].
func (k *Keeper) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	for i := range k.mirrors {
		group.Go(func() { k.repeat(ctx, func() { k.poll(ctx, i) }) })
	}
	type situation struct {
		tip    chain.BlockID
		writes uint64
	}
	var handled situation
	var health string
	k.repeat(ctx, func() {
		tip, err := k.config.Backend.Tip(ctx)
		now := situation{tip, k.store.writes.Load()}
		if err != nil || now != handled || k.Status().Node != nil {
			handled = now
			_ = k.Send(ctx) // The status and the log have the error.
		}
		health = k.logHealth(ctx, health)
	})
}

// repeat calls work once in each interval, until the context ends. A call that takes longer is followed at once by the
// next call, so the copying of a large will does not pause.
func (k *Keeper) repeat(ctx context.Context, work func()) {
	for again := true; again; {
		next := time.Now().Add(k.config.Interval)
		work()
		again = ctx.Err() == nil && repeat.Pause(ctx, time.Until(next))
	}
}

// Sync polls all mirrors once, at the same time. It returns nil if the keeper had all files after one of the polls,
// and otherwise the errors of all mirrors.
func (k *Keeper) Sync(ctx context.Context) error {
	var group sync.WaitGroup
	for i := range k.mirrors {
		group.Go(func() { k.poll(ctx, i) })
	}
	group.Wait()
	if failures := k.Status().Mirrors; !slices.Contains(failures, nil) {
		return errors.Join(failures...)
	}
	return nil
}

func (k *Keeper) poll(ctx context.Context, i int) {
	m := k.mirrors[i]
	m.mu.Lock()
	defer m.mu.Unlock()
	bounded, cancel := context.WithTimeout(ctx, k.config.Timeout)
	defer cancel()
	from := HTTPMirror(bounded, k.config.Client, m.url)

	// Even a mirror with an invalid "latest" file may have other files that the keeper lacks.
	refusal := k.fetchStatement(from, m)
	k.mu.Lock()
	entries := k.logic.Entries()
	k.mu.Unlock()
	copyErr := pool.Copy(from, k.store, entries)
	err := errors.Join(refusal, copyErr, k.countFiles())
	if err != nil {
		err = fmt.Errorf("mirror %s: %w", m.url.Host, err)
	}
	k.record(ctx, &k.status.Mirrors[i], err)
}

// fetchStatement adopts the mirror's newest statement.
func (k *Keeper) fetchStatement(from pool.Mirror, m *mirror) error {
	id, err := pool.FetchLatest(from)
	if err == nil && (m.named == nil || m.named.Statement.ID() != id) {
		m.named, err = pool.FetchStatement(from, k.config.Federation, id)
	}
	if err != nil {
		return err
	}
	return k.adopt(m.named)
}

func (k *Keeper) adopt(v *pool.Verified) error {
	if known := k.config.KnownKey; known != [32]byte{} && !v.Keys.Contains(known) {
		return fmt.Errorf("%w: the statement's key does not descend from the known key, so it is old or forged",
			pool.ErrInvalid)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.logic.Refusal(v); err != nil {
		return err
	}
	adopted, err := k.logic.Adopt(v)
	if adopted {
		k.network = v.Network
		k.config.Log.Info("new statement", "height", v.Statement.Height, "utxos", len(v.Statement.Entries))
	}
	return err
}
