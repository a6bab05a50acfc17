package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// missedTimeout is how long one node gets to show the epochs. It answers four
	// questions a second, and each epoch takes one: that is enough for twenty years.
	missedTimeout = 2 * time.Minute
	// namesTimeout is how long the DHT gets to name somebody.
	namesTimeout = 30 * time.Second
)

var errFewer = errors.New("it shows fewer epochs than the chain")

// missedEpochs gets the proofs of all epochs, for a member that was away for too long:
// from members of the epoch it knew, or whoever the DHT names. Their identity does not
// matter: what counts is what this member's chain backend confirms, to the newest epoch. The
// proofs are kept in dir.
func (n *Node) missedEpochs(ctx context.Context, dir archive.Dir, backend chain.Backend, members []protocols.NodeID) ([]epoch.Confirmed, error) {
	var errs []error
	try := func(from peer.AddrInfo) []epoch.Confirmed {
		ctx, cancel := context.WithTimeout(ctx, missedTimeout)
		defer cancel()
		epochs, err := n.epochsOf(ctx, from, dir, backend)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", from.ID, err))
		}
		return epochs
	}
	self := n.Host.ID()
	// In no order: the same one that lies, or is slow, is not in the way each time.
	for _, i := range rand.Perm(len(members)) {
		id := members[i]
		if id == self {
			continue
		}
		if epochs := try(peer.AddrInfo{ID: peer.ID(id), Addrs: n.memberAddrs(id)}); epochs != nil {
			return epochs, nil
		}
	}
	find, cancel := context.WithTimeout(ctx, namesTimeout)
	defer cancel()
	for _, hint := range n.Host.FindFederation(find, n.Charter.ID()) {
		if hint.ID == self {
			continue
		}
		if epochs := try(peer.AddrInfo{ID: peer.ID(hint.ID), Addrs: parseAddrs(hint.Addrs)}); epochs != nil {
			return epochs, nil
		}
	}
	return nil, errors.Join(append(errs, errors.New("nobody else is known who could show the epochs"))...)
}

func (n *Node) epochsOf(ctx context.Context, from peer.AddrInfo, dir archive.Dir, backend chain.Backend) ([]epoch.Confirmed, error) {
	files, history, err := archive.Fetch(ctx, askNode(n.Host, from), n.Charter, backend)
	if err != nil {
		return nil, err
	}
	if !history.Newest {
		return nil, errFewer
	}
	return history.Epochs, dir.Put(files)
}
