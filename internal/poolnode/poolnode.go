// Package poolnode asks a member's own pool node what each miner earned of a block that pays
// the federation. From its answer and the block's coinbase a member computes what the federation
// owes each miner, and compares that with the other members.
package poolnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/pool"

	"github.com/btcsuite/btcd/chainhash/v2"
)

var (
	// ErrNotYet means that the pool node will know the answer later.
	ErrNotYet = errors.New("the pool node does not know this block's weights yet")

	// ErrNoShare means that the pool did not find the block, so there are no weights for it.
	ErrNoShare = hint.New("the pool node knows no share that found this block", "if no other member's pool node knows one either, the members have to decide who owns the reward")

	// ErrNone is the answer of a member without a pool node.
	ErrNone = hint.New("this member has no pool node", "the other members credit the miners; set source in [pool] to take part")
)

// A Source knows the shares of a pool.
type Source interface {
	// Window returns the weights for a block that pays the federation. The error is ErrNotYet if it
	// is worth asking again later, and ErrNoShare if it is not. Any other error lasts until the operator
	// repairs the source, for example by starting the pool node.
	Window(ctx context.Context, block chainhash.Hash) (Window, error)
}

// A Window says how a pool shares out one block. It has either Weights or Credits. Addresses
// are as the pool wrote them: some may be of no use, and two may have the same script.
type Window struct {
	Block chainhash.Hash // zero if the answer does not name it
	Name  string         // which part of the pool's history counts, for people

	// Newest is the number of the newest share that counts, below 2^63; 0: the pool does not number them.
	Newest uint64

	// Fees are the pool's own cuts among the outputs of the coinbase.
	//
	// A pool may use such a fee to pay the federation. The caller has to leave that one out: it
	// belongs to the miners. If the share that found the block is not on the share chain, p2poolv2
	// does not report its fees, and Fees is empty. The cuts are then the outputs to scripts without
	// a weight.
	Fees []Fee

	Weights map[string]uint64 // by address, below 2^63 in sum
	Credits map[string]uint64 // by address, in satoshi: for pools with rules of their own
}

// Shares returns the window by script. Addresses that nobody can pay on a network are left out, as all members do.
func (w Window) Shares(network bitcoin.Network) pool.Shares {
	var unpayable []string
	var unpaid uint64
	scripts := func(byAddress map[string]uint64) pool.Weights {
		out := make(pool.Weights, len(byAddress))
		for address, n := range byAddress {
			if script, err := bitcoin.ParseDefinedAddress(network, address); err == nil {
				out[string(script)] += n // two addresses can have one script
			} else {
				unpayable = append(unpayable, address)
				unpaid += n
			}
		}
		return out
	}
	shares := pool.Shares{Weights: scripts(w.Weights), Newest: w.Newest}
	if w.Credits != nil {
		shares.Owed = scripts(w.Credits)
	}
	for _, f := range w.Fees {
		if script, err := bitcoin.ParseDefinedAddress(network, f.Address); err == nil {
			shares.Fees = append(shares.Fees, pool.Account{Script: string(script), Amount: f.Sat})
		}
	}
	slices.Sort(unpayable)
	shares.Unpayable, shares.Unpaid = unpayable, unpaid
	return shares
}

// A Fee is an output of the coinbase that is not shared among the miners.
type Fee struct {
	Address string
	Sat     bitcoin.Sat
}

// Config says where the weights come from.
type Config struct {
	// Kind is p2poolv2, hydrapool, command, file or none.
	Kind string

	URL     string // p2poolv2, hydrapool: the node's HTTP API, for example http://127.0.0.1:46884
	Command string // command: the program's path
	Folder  string // file

	Network bitcoin.Network // p2poolv2

	// Multiplier is difficulty_multiplier in the configuration of the pool's p2poolv2 nodes. 0 is 1.
	Multiplier uint64
}

// New returns the source that cfg describes.
func New(cfg Config) (Source, error) {
	switch cfg.Kind {
	case "p2poolv2":
		return newP2Pool(cfg)
	case "hydrapool":
		node, err := newNode(cfg.URL)
		return hydrapool{node}, err
	case "command":
		if cfg.Command == "" {
			return nil, hint.New("no command for the pool's weights", "set command in [pool] to the path of a program")
		}
		return command{cfg.Command, commandLimit}, nil
	case "file":
		if info, err := os.Stat(cfg.Folder); err != nil || !info.IsDir() {
			return nil, hint.Add(fmt.Errorf("no folder %q for the pool's weights", cfg.Folder), "set folder in [pool] to a folder that exists")
		}
		return folder(cfg.Folder), nil
	case "none":
		return none{}, nil
	}
	return nil, hint.Add(fmt.Errorf("unknown source %q of the pool's weights", cfg.Kind), "use p2poolv2, hydrapool, command, file or none")
}

type none struct{}

func (none) Window(context.Context, chainhash.Hash) (Window, error) { return Window{}, ErrNone }

// parseFor parses an answer about one block.
func parseFor(block chainhash.Hash, data []byte) (Window, error) {
	w, err := Parse(data)
	if err == nil && w.Block != block && w.Block != (chainhash.Hash{}) {
		return Window{}, hint.Add(fmt.Errorf("weights of another block, %v", w.Block), "give those of block %v", block)
	}
	return w, err
}
