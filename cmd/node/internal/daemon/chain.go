package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

// birthdayMargin is how many blocks another founder's Bitcoin node can lag and still consider the birthday final.
const birthdayMargin = 6

// OpenChain returns a client for the Bitcoin node configured in f, which must be valid and have a network. It doesn't
// contact the Bitcoin node.
func OpenChain(f config.File) (*rpc.Client, error) {
	network, err := bitcoin.ParseNetwork(f.Network)
	if err != nil {
		return nil, err
	}

	client, err := rpc.New(rpc.Config{
		URL:          f.Chain.URL,
		Params:       network.Params(),
		CookieFile:   f.Chain.CookieFile,
		User:         f.Chain.User,
		PasswordFile: f.Chain.PasswordFile,
		CertFile:     f.Chain.CertFile,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: chain: %w", config.ErrInvalid, err)
	}
	return client, nil
}

// AwaitSync blocks until the Bitcoin node is ready. It calls progress whenever the reason for waiting changes.
func AwaitSync(ctx context.Context, backend chain.Backend, progress func(reason string)) error {
	var last string
	for {
		err := backend.Ready(ctx)
		if err == nil {
			return nil
		}
		if err.Error() != last {
			last = err.Error()
			progress(last)
		}
		if !repeat.Pause(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// ChainAdvice returns the next step after an error from the Bitcoin node.
func ChainAdvice(err error) string {
	// Bitcoin Core 32 disconnects a client outside rpcallowip without a response, so it looks unreachable.
	const checkNode = "check that the Bitcoin node is running and its rpcallowip includes this machine, " +
		"and check the chain.* URL and credentials in config.toml"
	var notReady *chain.NotReadyError
	if !errors.As(err, &notReady) {
		return checkNode
	}
	switch notReady.Kind {
	case chain.Syncing:
		return "wait for the node to sync"
	case chain.OldTip:
		return "wait for a block, or mine one on a private chain; " +
			"if other nodes have newer blocks, check this one's peers; also check this machine's clock"
	case chain.WrongNetwork:
		return "set chain.url to a node on the federation's network"
	case chain.InvalidChain:
		return "check this machine's clock; if it's correct, use a different node"
	case chain.OtherRules:
		return "use a different node; this one isn't following the Bitcoin chain"
	case chain.Restricted:
		return "add the methods listed in docs/operations/bitcoin-node.md to the node's rpcwhitelist"
	case chain.Unauthorized:
		return "check the chain.* credentials in config.toml, and the Bitcoin node's rpcauth and rpcallowip"
	case chain.Unreachable:
	}
	return checkNode
}

// Birthday returns a recent block height from which a new federation can start scanning the chain.
func Birthday(ctx context.Context, backend chain.Backend) (bitcoin.Height, error) {
	if err := backend.Ready(ctx); err != nil {
		return 0, err
	}
	tip, err := backend.Tip(ctx)
	if err != nil {
		return 0, err
	}
	latestFinal := tip.Height - (chainstate.FinalDepth - 1)
	return bitcoin.Height(max(0, latestFinal-birthdayMargin)), nil
}

// UsualCookie returns the path of Bitcoin Core's cookie file if Core's data directory is in the default location under
// home, or "" otherwise. The file itself only exists while Core is running.
func UsualCookie(home, network string) string {
	if network == bitcoin.Mainnet.String() {
		network = "" // mainnet doesn't use a subdirectory
	}
	for _, dir := range []string{".bitcoin", "Library/Application Support/Bitcoin"} {
		dir = filepath.Join(home, dir, network)
		if _, err := os.Stat(dir); err == nil && filepath.IsAbs(dir) {
			return filepath.Join(dir, ".cookie")
		}
	}
	return ""
}
