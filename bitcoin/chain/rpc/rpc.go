// Package rpc is the chain backend for a full node. It connects over JSON-RPC to btcd 0.26, or to Bitcoin Core 28 or
// later.
//
// It only calls a few RPC methods, so operators can restrict its RPC user to those. Blocks and headers are requested in
// serialized form, because the two implementations use different JSON formats.
//
// A [Client] doesn't verify headers. Wrap it with chain.Verify for that.
//
// This package is experimental: its API may change until it has been audited.
package rpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/base/blocking"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/repeat"
)

// DefaultTimeout is the default timeout for a single call. The slowest call, fetching a full block from a node that's
// busy validating, takes one or two seconds.
const DefaultTimeout = 15 * time.Second

const defaultMaxTipAge = 2 * time.Hour // see Config.MaxTipAge

// Config specifies the node to connect to and the network that it must be on.
type Config struct {
	// URL is the node's RPC address, such as http://127.0.0.1:8332. It must not contain a username or password. The
	// path and query may contain an API key, so they never appear in errors.
	URL string

	// Params is the network the node must be on.
	Params *chaincfg.Params

	// CookieFile is the path to Bitcoin Core's .cookie file. It's read on every call, because Core writes a new one
	// each time it starts. It takes precedence over User.
	CookieFile string

	// User is the RPC username, and PasswordFile is a file whose first line is the password. Config doesn't include the
	// password itself, because configurations often get printed.
	User         string
	PasswordFile string

	// CertFile is the path to the node's PEM certificate for an https URL, such as btcd's rpc.cert. If set, it's the
	// only trusted certificate; otherwise, the system roots are used. Like the password, it's read on every call.
	CertFile string

	// Timeout is the time limit for each call; 0 means DefaultTimeout.
	Timeout time.Duration

	// MaxTipAge is how old the tip can be before Ready reports [chain.OldTip]. This check is needed because btcd
	// doesn't report when it's syncing, and a node without peers can't tell that it's behind. 0 means two hours, or no
	// limit on regtest, where blocks are mined on demand. A negative value disables the check.
	MaxTipAge time.Duration

	// Now is the clock for MaxTipAge; nil means time.Now.
	Now func() time.Time
}

// A Client is a chain.Backend that uses a node's JSON-RPC interface. It doesn't contact the node until a method is
// called, so it can be created before the node starts.
type Client struct {
	cfg  Config
	url  *url.URL // cfg.URL
	dial dialFunc

	files blocking.Queue // for reading the login and certificate, which may be on a network drive

	// mu guards the fields below.
	mu   sync.Mutex
	http connections
	// node caches the result of identify. It's nil before the first contact and is reset after each connection failure,
	// because a different node may respond next time.
	node *identity
	// allowedMethods is the number of methods that checkPermissions has confirmed are allowed on that node.
	allowedMethods int
}

var _ chain.HeaderSource = (*Client)(nil)

// An identity describes a node's features. hasSmartFee is true if it implements estimatesmartfee, which btcd doesn't.
type identity struct{ hasSmartFee bool }

// New checks the configuration and returns a client.
func New(cfg Config) (*Client, error) {
	u, err := parseURL(cfg.URL)
	if err != nil {
		return nil, err
	}
	if cfg.Params == nil {
		return nil, errors.New("node network is not specified")
	}

	cfg.Timeout = cmp.Or(cfg.Timeout, DefaultTimeout)
	if cfg.MaxTipAge == 0 && cfg.Params.Net != chaincfg.RegressionNetParams.Net {
		cfg.MaxTipAge = defaultMaxTipAge
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	c := &Client{cfg: cfg, url: u, dial: (&net.Dialer{Timeout: dialTimeout}).DialContext}
	if _, err := c.connections(context.Background()); err != nil {
		return nil, err
	}
	return c, nil
}

// CheckURL returns the error that New would return for Config.URL. The error omits the URL, which may contain a key.
func CheckURL(text string) error {
	_, err := parseURL(text)
	return err
}

func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, errors.New("node address must look like http://127.0.0.1:8332")
	}
	if strings.Contains(text, "@") { // u.User misses a password with a slash in it
		return nil, hint.New("node address contains credentials", "use a cookie or password file instead")
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || port == 0) {
		return nil, errors.New("node port must be between 1 and 65535")
	}
	return u, nil
}

// identify checks that the node is on the configured network and detects whether it's Bitcoin Core or btcd. It runs
// before every other call, and its result is cached until forget is called.
func (c *Client) identify(ctx context.Context) (identity, error) {
	c.mu.Lock()
	known := c.node
	c.mu.Unlock()
	if known != nil {
		return *known, nil
	}

	var genesis hash
	if err := c.call(ctx, &genesis, "getblockhash", 0); err != nil {
		return identity{}, err
	}
	if want := *c.cfg.Params.GenesisHash; chainhash.Hash(genesis) != want {
		return identity{}, &chain.NotReadyError{
			Kind: chain.WrongNetwork,
			Detail: fmt.Sprintf("its genesis block is %v, but %s uses %v",
				chainhash.Hash(genesis), c.cfg.Params.Name, want),
		}
	}

	// Bitcoin Core implements getnetworkinfo, but btcd doesn't.
	err := c.call(ctx, &struct{}{}, "getnetworkinfo")
	if err != nil && meaningOf(err) != meansUnimplemented {
		return identity{}, err
	}

	found := identity{hasSmartFee: err == nil}
	c.mu.Lock()
	c.node = &found
	c.mu.Unlock()
	return found, nil
}

// The retry schedule.
const (
	maxTries   = 3
	retryDelay = 50 * time.Millisecond // delay after the first attempt; doubled after the second
)

// ask calls an RPC method. Unlike call, it checks the node's network first and retries if the node is busy.
func (c *Client) ask(ctx context.Context, result any, method string, params ...any) error {
	return c.retry(ctx, func() error { return c.call(ctx, result, method, params...) })
}

// retry identifies the node if necessary, then runs call. If the node doesn't respond, it retries after a short pause,
// because a busy Bitcoin Core refuses calls for a few milliseconds (HTTP 503, "work queue depth exceeded"). Calls that
// time out aren't retried.
func (c *Client) retry(ctx context.Context, call func() error) error {
	for try := 1; ; try++ {
		_, err := c.identify(ctx)
		if err == nil {
			err = call()
		}
		if try == maxTries || !errors.Is(err, errNoResponse) || errors.Is(err, context.DeadlineExceeded) {
			return err
		}

		if !repeat.Pause(ctx, time.Duration(try)*retryDelay) {
			return ctx.Err()
		}
	}
}

// Ready implements chain.Backend.
func (c *Client) Ready(ctx context.Context) error {
	var info struct {
		Blocks  int32 `json:"blocks"`
		Headers int32 `json:"headers"`
		Best    hash  `json:"bestblockhash"`
		Initial bool  `json:"initialblockdownload"` // Core only
		Pruned  bool  `json:"pruned"`
	}
	err := c.ask(ctx, &info, "getblockchaininfo")
	if err == nil || isRestricted(err) {
		// Prefer an error that lists all denied methods over one that only mentions this method.
		if permissionErr := c.checkPermissions(ctx, info.Pruned); permissionErr != nil {
			err = permissionErr
		}
	}

	var notReady *chain.NotReadyError
	var rpcErr *rpcError
	switch {
	case errors.As(err, &notReady):
		return notReady
	case errors.As(err, &rpcErr) && rpcErr.Code == codeWarmup:
		return &chain.NotReadyError{Kind: chain.Syncing, Detail: "starting: " + rpcErr.redacted, Err: err}
	case errors.Is(err, errCredentials), errors.Is(err, errAddress):
		return &chain.NotReadyError{Kind: chain.Unauthorized, Detail: err.Error(), Err: err}
	case err != nil:
		return &chain.NotReadyError{Kind: chain.Unreachable, Detail: err.Error(), Err: err}
	}

	if info.Blocks < info.Headers-1 { // it's normal to lag by one block while validating it
		return syncing("block %d of %d", info.Blocks, info.Headers)
	}
	isAtSplit := info.Blocks >= splitHeight-1 && info.Blocks < splitWorkHeight
	if c.cfg.Params.Net == wire.MainNet && isAtSplit {
		detail := fmt.Sprintf("it is stuck at block %d, where nodes that enforce BIP 110 "+
			"split from Bitcoin in August 2026", info.Blocks)
		return &chain.NotReadyError{Kind: chain.OtherRules, Detail: detail}
	}
	if info.Initial { // Core also reports this if it starts with a tip that's a day old, until the next block
		return oldTip("initial block download, at block %d", info.Blocks)
	}
	if c.cfg.MaxTipAge <= 0 {
		return nil
	}

	header, err := c.Header(ctx, chainhash.Hash(info.Best))
	if errors.As(err, &notReady) {
		return notReady
	}
	if err != nil {
		return &chain.NotReadyError{Kind: chain.Unreachable, Detail: err.Error(), Err: err}
	}
	if age := c.cfg.Now().Sub(header.Timestamp); age > c.cfg.MaxTipAge {
		return oldTip("last block %d is %v old", info.Blocks, age.Round(time.Minute))
	}
	return nil
}

func syncing(format string, args ...any) error {
	return &chain.NotReadyError{Kind: chain.Syncing, Detail: fmt.Sprintf(format, args...)}
}

func oldTip(format string, args ...any) error {
	const causes = "; either no block was mined since, the node is behind, or the clock is ahead"
	return &chain.NotReadyError{Kind: chain.OldTip, Detail: fmt.Sprintf(format, args...) + causes}
}
