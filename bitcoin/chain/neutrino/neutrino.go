// Package neutrino is a chain backend that needs no full node. It is a light client (BIP 157, BIP 158) that downloads
// headers, compact filters and blocks from peers.
//
// # Trust
//
// The client assumes that the header chain with the most work among its peers is the valid Bitcoin chain. It checks
// headers for proof of work and difficulty, filters against filter headers on which all peers must agree, and blocks
// against their headers. It does not validate scripts or amounts.
//
// An attacker that controls all of the client's peers can hide blocks, and can forge blocks if it has enough hash
// power. Forging is cheap on signet, because the client does not check block signatures. Use this backend for outside
// observers and on test networks. Do not use it for a member that signs on mainnet.
//
// # Limits
//
// The client has no mempool. It sees a double spend only once that is confirmed, cannot estimate fees, and does not
// learn whether peers accepted a transaction. It has no UTXO set either: use chain.Locate, which needs an output's
// script and a height from which to scan.
//
// During a reorganisation the client is not ready for some seconds, because neutrino disconnects a peer whose new
// branch does not yet have the most work, and then reconnects.
package neutrino

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcwallet/walletdb"
	_ "github.com/btcsuite/btcwallet/walletdb/bdb" // the driver of walletdb
	"github.com/lightninglabs/neutrino"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/hint"
)

// Config configures a light client.
type Config struct {
	// Dir is the directory in which headers are stored. It is created if necessary. All its content can be downloaded
	// again, so delete it if it is damaged.
	Dir string

	// Params is the network.
	Params *chaincfg.Params

	// Peers holds the addresses, HOST or HOST:PORT, of nodes that serve compact filters. btcd always serves them, and
	// Bitcoin Core needs -blockfilterindex and -peerblockfilters. If Peers is not empty, the client connects only to
	// these nodes. Otherwise it finds peers through DNS seeds, which regtest does not have.
	Peers []string

	// MinPeers is the number of connected peers that Ready requires; 0 means 1. A single peer can hide blocks
	// unnoticed, whereas several peers would have to collude.
	MinPeers int

	// MaxTipAge is the age of the tip above which Ready reports the chain as stalled. 0 disables the check. About 2
	// hours suits public networks.
	MaxTipAge time.Duration

	// Now is the clock for MaxTipAge; nil means time.Now.
	Now func() time.Time

	// Log receives neutrino's messages, and may be nil. neutrino has one logger for the whole process, so the logger
	// that was passed to Open last is used for all clients.
	Log *slog.Logger
}

// Client is a chain.Backend, chain.Notifier and chain.Filterer.
type Client struct {
	cfg     Config
	service *neutrino.ChainService
	db      walletdb.DB
	work    chan struct{} // a semaphore that holds one token for each running query
	subs    chain.Wakeups

	// peersMu is held for reading while the service is asked for its peers, and for writing when Close begins. If the
	// service stopped during such a request, the request would never return.
	peersMu sync.RWMutex

	closing   chan struct{} // closed by Close
	closeOnce sync.Once
	closeErr  error
	done      sync.WaitGroup
}

var (
	_ chain.Backend  = (*Client)(nil)
	_ chain.Notifier = (*Client)(nil)
	_ chain.Filterer = (*Client)(nil)
)

// maxQueries limits the number of concurrent queries. neutrino cannot cancel a query, so a query keeps running until it
// times out even if its caller's context has ended.
const maxQueries = 8

// lockTimeout is how long to wait for another process that has the database open.
const lockTimeout = time.Second

// Open starts a light client. It does not wait for peers; call Ready to find out when the client can be used.
func Open(cfg Config) (*Client, error) {
	if cfg.Params == nil {
		return nil, errors.New("light client has no network")
	}
	if len(cfg.Peers) == 0 && cfg.Params.Net == chaincfg.RegressionNetParams.Net {
		return nil, hint.New("light client: on a private network no peers can be found", "list peers in chain.peers")
	}
	cfg.MinPeers = max(1, cfg.MinPeers)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Log != nil {
		useLogger(cfg.Log)
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("open light client: %w", err)
	}
	db, err := openDB(filepath.Join(cfg.Dir, "neutrino.db"))
	if err != nil {
		return nil, fmt.Errorf("open light client: %w", err)
	}
	params := *cfg.Params
	if len(cfg.Peers) > 0 {
		params.DNSSeeds = nil // otherwise neutrino would query the seeds and ignore the result
	}
	service, err := neutrino.NewChainService(neutrino.Config{
		DataDir: cfg.Dir, Database: db, ChainParams: params, ConnectPeers: cfg.Peers,
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open light client in %s: %w", cfg.Dir, err), db.Close())
	}
	c := &Client{
		cfg: cfg, service: service, db: db, work: make(chan struct{}, maxQueries), closing: make(chan struct{}),
	}
	if err := service.Start(context.Background()); err != nil {
		return nil, errors.Join(fmt.Errorf("start light client: %w", err), service.Stop(), db.Close())
	}
	news, err := (&neutrino.RescanChainSource{ChainService: service}).Subscribe(0)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start light client: %w", err), service.Stop(), db.Close())
	}
	c.done.Go(func() {
		defer news.Cancel()
		for {
			select {
			case _, ok := <-news.Notifications:
				if !ok {
					return
				}
				c.subs.Wake()
			case <-c.closing:
				return
			}
		}
	})
	return c, nil
}

func openDB(path string) (walletdb.DB, error) {
	// The arguments of the driver: path, no freelist sync, lock timeout, read only.
	db, err := walletdb.Open("bdb", path, true, lockTimeout, false)
	if errors.Is(err, walletdb.ErrDbDoesNotExist) {
		return walletdb.Create("bdb", path, true, lockTimeout, false)
	}
	return db, err
}

// Close disconnects from all peers and closes the database. Running and later calls fail with chain.ErrUnavailable.
func (c *Client) Close() error {
	c.closeOnce.Do(func() {
		c.peersMu.Lock()
		close(c.closing)
		c.peersMu.Unlock()
		err := c.service.Stop()
		c.done.Wait()
		for range maxQueries { // wait for all running queries, which may use the database
			c.work <- struct{}{}
		}
		c.closeErr = errors.Join(err, c.db.Close())
	})
	return c.closeErr
}

// peers returns the connected peers.
func (c *Client) peers() ([]*neutrino.ServerPeer, error) {
	c.peersMu.RLock()
	defer c.peersMu.RUnlock()
	select {
	case <-c.closing:
		return nil, errClosed
	default:
		return c.service.Peers(), nil
	}
}

// query calls ask in a new goroutine, because ask may block for a long time and cannot be cancelled. It returns when
// ask returns, ctx ends, or the client is closed.
func query[T any](ctx context.Context, c *Client, ask func() (T, error)) (T, error) {
	var zero T
	if ctx.Err() != nil {
		return zero, ctx.Err()
	}
	select {
	case <-c.closing: // checked first, because Close acquires all tokens
		return zero, errClosed
	default:
	}
	select {
	case c.work <- struct{}{}:
	case <-ctx.Done():
		return zero, ctx.Err()
	case <-c.closing:
		return zero, errClosed
	}
	type result struct {
		value T
		err   error
	}
	answer := make(chan result, 1) // buffered, so that the goroutine ends even if nobody receives
	go func() {
		defer func() { <-c.work }()
		value, err := ask()
		answer <- result{value, err}
	}()
	select {
	case r := <-answer:
		return r.value, r.err
	case <-ctx.Done():
		return zero, ctx.Err()
	case <-c.closing:
		return zero, errClosed
	}
}

var errClosed = fmt.Errorf("light client is closed: %w", chain.ErrUnavailable)
