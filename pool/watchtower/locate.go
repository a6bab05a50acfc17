package watchtower

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/pool"
)

// OpenMirror returns the mirror at location, which is an http or https URL or a directory path. See [HTTPMirror] for
// how ctx is used.
func OpenMirror(ctx context.Context, location string) (pool.Mirror, error) {
	if strings.Contains(location, "://") {
		u, ok := httpURL(location)
		if !ok {
			return nil, errors.New("the mirror is not an http or https URL")
		}
		return HTTPMirror(ctx, u), nil
	}

	info, err := os.Stat(location)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return nil, fmt.Errorf("%s is not a directory", location)
	}
	return Dir(location), nil
}

func httpURL(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, false
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return u, isHTTP && u.Host != ""
}

// A Position describes how a statement's block relates to the best chain on the caller's own node.
type Position struct {
	// Tip is the height of the node's best block.
	Tip bitcoin.Height

	// Block is Passed if the best chain contains the statement's block, Failed if it has a different block at that
	// height, and NotChecked if it hasn't reached that height.
	Block pool.Verdict

	// FeeRate is the node's estimate, or 0 if it has none.
	FeeRate bitcoin.SatPerKWU
}

// Locate looks for a statement's block in a node's best chain. It returns an error if the node is not ready, for
// example because it is still syncing.
func Locate(ctx context.Context, backend chain.Backend, s *pool.Statement) (Position, error) {
	if err := backend.Ready(ctx); err != nil {
		return Position{}, err
	}
	tip, err := backend.Tip(ctx)
	if err != nil {
		return Position{}, err
	}

	p := Position{Tip: bitcoin.Height(tip.Height)}
	if s.Height <= p.Tip {
		hash, err := backend.BlockHashAt(ctx, int32(s.Height))
		if err != nil {
			return Position{}, err
		}
		p.Block = pool.Passed
		if hash != s.Block {
			p.Block = pool.Failed
		}
	}

	p.FeeRate, err = estimateFeeRate(ctx, backend)
	return p, err
}

// estimateFeeRate returns the node's fee estimate, or 0 if it has none.
func estimateFeeRate(ctx context.Context, backend chain.Backend) (bitcoin.SatPerKWU, error) {
	rate, err := backend.FeeRate(ctx, feeTarget)
	if errors.Is(err, chain.ErrNotFound) || errors.Is(err, chain.ErrUnsupported) {
		return 0, nil
	}
	return rate, err
}
