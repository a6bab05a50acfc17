package poolnode

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/bits"
	"net/http"
	"strconv"
	"sync"
	"unique"

	"github.com/frostfed/frostfed/internal/hint"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/chainhash/v2"
)

const (
	windowShares = 120_960 // two weeks of shares: p2poolv2 never counts more
	pageShares   = 100     // most that p2poolv2 gives at once
	maxPage      = 1 << 20 // bytes

	// settled is how many shares must follow the one that found the block. Until then another share
	// can take its place on the chain, and members could see different fees.
	settled = 3

	searchShares = 500 // an hour and a half

	// nearby is how far from a block, in shares, the share that found it can be. Miners hear of
	// both within seconds, and a share takes ten.
	nearby = 20
)

// p2pool computes the weights of a window from the share chain of a p2poolv2 node, as that node does
// for the coinbase:
//
// The window begins with the parent of the share that found the block, and goes back. A share counts
// 10 times its difficulty for its miner. For each late share ("uncle") that it names, it counts the late
// one's difficulty once more, and 9 times for the late one's miner. The window ends with the share that
// brings the sum to 10 times Bitcoin's difficulty times the pool's multiplier; that share counts whole.
type p2pool struct {
	*node
	easiest *big.Int // target of difficulty 1
	times   uint64   // the pool's multiplier, times 10
	page    int

	mu     sync.Mutex
	top    int     // height of shares[0]
	shares []share // the chain from its newest share down, as far as it was needed
	old    []share // the same of an earlier call, until the new one meets it
	oldTop int
}

type share struct {
	block  chainhash.Hash                // the Bitcoin header that was hashed for the share
	below  unique.Handle[chainhash.Hash] // the Bitcoin block that it builds on
	miner  unique.Handle[string]
	weight uint64 // difficulty
	late   []late
}

type late struct {
	hash   chainhash.Hash
	miner  unique.Handle[string]
	weight uint64 // 0: not asked for yet
}

func newP2Pool(cfg Config) (Source, error) {
	if !cfg.Network.Valid() {
		return nil, errors.New("a p2poolv2 node needs a network")
	}
	n, err := newNode(cfg.URL)
	if err != nil {
		return nil, err
	}
	high, times := bits.Mul64(max(1, cfg.Multiplier), 10)
	if high > 0 {
		times = math.MaxUint64
	}
	return &p2pool{node: n, easiest: blockchain.CompactToBig(cfg.Network.Params().PowLimitBits), times: times, page: pageShares}, nil
}

func (p *p2pool) Window(ctx context.Context, block chainhash.Hash) (Window, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.old, p.oldTop = p.shares, p.top
	p.shares = nil
	w, err := p.window(ctx, block)
	if len(p.shares) == 0 { // the node did not answer
		p.shares, p.top = p.old, p.oldTop
	}
	p.old = nil
	if isMissing(err) {
		return Window{}, fmt.Errorf("%w: %w", ErrNotYet, err)
	}
	return w, err
}

// isMissing reports whether the node lacks a share, or has none yet.
func isMissing(err error) bool {
	var no *refusal
	return errors.As(err, &no) && no.status == http.StatusNotFound && no.text != ""
}

func (p *p2pool) window(ctx context.Context, block chainhash.Hash) (Window, error) {
	i, child, err := p.find(ctx, block)
	if err != nil {
		return Window{}, err
	}
	if i >= 0 {
		return p.fromChain(ctx, block, i)
	}
	return p.fromFork(ctx, block, child)
}

// find looks for the share that found the block. It returns its place on the chain or -1, and that of
// the oldest share which builds on the block or -1. Most blocks are new, and their share may not be
// there yet: so the first call does not read two weeks of shares, but each one looks further back.
func (p *p2pool) find(ctx context.Context, block chainhash.Hash) (found, child int, err error) {
	child = -1
	for i := range min(windowShares, max(searchShares, 2*len(p.old))) {
		s, err := p.at(ctx, i)
		switch {
		case err != nil:
			return 0, 0, err
		case s == nil || child >= 0 && i > child+nearby:
			return -1, child, nil
		case s.block == block:
			return i, child, nil
		case s.below.Value() == block:
			child = i
		}
	}
	return -1, child, nil
}

// fromChain returns the window of the block that share i found.
func (p *p2pool) fromChain(ctx context.Context, block chainhash.Hash, i int) (Window, error) {
	if i < settled {
		return Window{}, fmt.Errorf("%w: %d more shares must follow the one that found it", ErrNotYet, settled-i)
	}
	_, headers, err := p.headers(ctx, p.top-i, 1)
	if err != nil {
		return Window{}, err
	}
	h := headers[0]
	if h.Bitcoin.hash() != block {
		return Window{}, errChanged
	}
	fees, err := h.fees()
	if err != nil {
		return Window{}, err
	}
	weights, err := p.weigh(ctx, h.Bitcoin.Bits, nil, i+1)
	return Window{Block: block, Name: "share " + h.Parent.String(), Newest: uint64(max(0, p.top-i-1)), Fees: fees, Weights: weights}, err
}

// fromFork returns the window of a block whose share is not on the chain, because another share took
// its place. That is common: after a block all miners start on new work at the same moment.
func (p *p2pool) fromFork(ctx context.Context, block chainhash.Hash, child int) (Window, error) {
	var dag struct {
		Entries []struct {
			Hash   chainhash.Hash `json:"blockhash"`
			Status string
		}
	}
	err := p.ask(ctx, &dag, "/dag", "to", strconv.Itoa(p.top-max(0, child)+nearby), "num", strconv.Itoa(2*nearby))
	if err != nil {
		return Window{}, err
	}
	for _, e := range dag.Entries {
		if e.Status == "Confirmed" {
			continue
		}
		s, err := p.lookUp(ctx, e.Hash)
		if isMissing(err) || err == nil && s.Bitcoin.Hash != block {
			continue
		}
		if err != nil {
			return Window{}, err
		}
		if p.top < s.Height+settled {
			return Window{}, fmt.Errorf("%w: %d more shares must follow the one that found it", ErrNotYet, s.Height+settled-p.top)
		}
		fork, i, err := p.toChain(ctx, s.Parent)
		if err != nil {
			return Window{}, err
		}
		weights, err := p.weigh(ctx, uint32(s.Bitcoin.Bits), fork, i)
		return Window{Block: block, Name: "share " + s.Parent.String(), Newest: uint64(max(0, s.Height-1)), Weights: weights}, err
	}
	if child >= nearby {
		return Window{}, ErrNoShare
	}
	return Window{}, fmt.Errorf("%w: it is not among the newest %d shares, up to height %d", ErrNotYet, len(p.shares), p.top)
}

// toChain follows a share and its ancestors to the chain. It returns those that are off the chain, and
// the place of the first one that is on it.
func (p *p2pool) toChain(ctx context.Context, hash chainhash.Hash) (fork []share, i int, err error) {
	for range nearby {
		s, err := p.lookUp(ctx, hash)
		if err != nil {
			return nil, 0, err
		}
		if s.Status == "Confirmed" {
			i := p.top - s.Height
			if i < 0 {
				return nil, 0, errChanged
			}
			on, err := p.at(ctx, i)
			if err == nil && (on == nil || on.block != s.Bitcoin.Hash) {
				err = errChanged
			}
			return fork, i, err
		}
		fork = append(fork, p.share(s.Bitcoin.Hash, s.Bitcoin.Below, s.Miner, uint32(s.Bits), s.Uncles))
		hash = s.Parent
	}
	return nil, 0, fmt.Errorf("the share that found the block is more than %d shares off the share chain", nearby)
}

// weigh counts the shares of fork, and those on the chain from i down.
func (p *p2pool) weigh(ctx context.Context, bitcoinBits uint32, fork []share, i int) (map[string]uint64, error) {
	high, end := bits.Mul64(p.difficulty(bitcoinBits), p.times)
	if high > 0 {
		end = math.MaxUint64
	}
	weights := map[string]uint64{}
	sum := uint64(0)
	count := func(miner unique.Handle[string], n uint64) {
		weights[miner.Value()] += n
		sum = min(sum+n, 1<<63) // n is far below that, so nothing wraps around unseen
	}
	next := func(n int) (*share, error) {
		if n < len(fork) {
			return &fork[n], nil
		}
		return p.at(ctx, i+n-len(fork))
	}
	for n := 0; n < windowShares && sum < end; n++ {
		s, err := next(n)
		if err != nil {
			return nil, err
		}
		if s == nil {
			break // the share chain begins here
		}
		count(s.miner, 10*s.weight)
		for k := range s.late {
			l := &s.late[k]
			if l.weight == 0 {
				found, err := p.lookUp(ctx, l.hash)
				if err != nil {
					return nil, err
				}
				l.miner, l.weight = unique.Make(found.Miner), p.difficulty(uint32(found.Bits))
			}
			count(l.miner, 9*l.weight)
			count(s.miner, l.weight)
		}
		if sum > math.MaxInt64 {
			return nil, errors.New("the weights of the pool's window are 2^63 or more: the network in the configuration may be wrong")
		}
	}
	if sum == 0 {
		return nil, hint.New("the pool had no share before this block", "the members have to decide who owns the reward")
	}
	return weights, nil
}

// difficulty is a whole number, as in p2poolv2. The bound keeps sums within 64 bits; Bitcoin is far below.
func (p *p2pool) difficulty(compact uint32) uint64 {
	target := blockchain.CompactToBig(compact)
	if target.Sign() <= 0 {
		return 0
	}
	const most = 1 << 55
	if d := new(big.Int).Div(p.easiest, target); d.Cmp(big.NewInt(most)) < 0 {
		return d.Uint64()
	}
	return most
}
