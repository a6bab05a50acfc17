package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/repeat"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// The pause between two questions to a node that is too busy to answer, and the number of
// tries.
const (
	busyPause = time.Second
	busyTries = 60
)

// Publish answers anybody who asks the host for the files of a folder.
func Publish(h *p2p.Host, dir archive.Dir) {
	h.AnswerStrangers(p2p.InfoProtocol, func(_ context.Context, _ protocols.NodeID, question []byte) []byte {
		return dir.Answer(question)
	})
}

// Visitor is a node without a federation: it asks, and answers nothing.
type Visitor struct {
	Host  *p2p.Host
	seeds []peer.AddrInfo
}

// NewVisitor starts a node under a throw-away identity that finds others through seeds,
// multiaddrs ending in /p2p/ and a peer ID.
func NewVisitor(ctx context.Context, seeds []string, version string, log *slog.Logger) (*Visitor, error) {
	var addrs []multiaddr.Multiaddr
	local := false
	for _, s := range seeds {
		a, err := multiaddr.NewMultiaddr(s)
		if err != nil {
			return nil, fmt.Errorf("%w: seed %q is no multiaddr such as /ip4/192.0.2.1/tcp/9470/p2p/ID", ErrConfig, s)
		}
		addrs, local = append(addrs, a), local || loopback(s)
	}
	infos, err := peer.AddrInfosFromP2pAddrs(addrs...)
	if err != nil {
		return nil, fmt.Errorf("%w: a seed must end in /p2p/ and a peer ID: %w", ErrConfig, err)
	}
	identity, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		return nil, err
	}
	host, err := p2p.New(ctx, p2p.Config{Identity: identity, Agent: "frostfed/" + version, Seeds: seeds,
		AllowLoopback: local, NoRelay: true, Logger: log})
	if err != nil {
		return nil, err
	}
	return &Visitor{host, infos}, nil
}

// Close stops the node.
func (v *Visitor) Close() error { return v.Host.Close() }

// Charter gets the charter of a federation from the first seed that has it.
func (v *Visitor) Charter(ctx context.Context, id membership.FederationID) (charter *membership.Charter, err error) {
	err = v.first(func(ask archive.Ask) (err error) {
		charter, err = archive.FetchCharter(ctx, ask, id)
		return err
	})
	return charter, err
}

// Fetch gets the epochs of a federation from the first seed that shows all of them; what
// the backend does not confirm is refused. If none does, it gets those that one shows.
func (v *Visitor) Fetch(ctx context.Context, charter *membership.Charter, backend chain.Backend) (a *archive.Archive, h *archive.History, err error) {
	err = v.first(func(ask archive.Ask) error {
		files, history, err := archive.Fetch(ctx, ask, charter, backend)
		if err != nil {
			return err
		}
		if a, h = files, history; !h.Newest {
			return errFewer
		}
		return nil
	})
	if h != nil {
		return a, h, nil
	}
	return nil, nil, err
}

// first tries the seeds in turn.
func (v *Visitor) first(try func(archive.Ask) error) error {
	var errs []error
	for _, seed := range v.seeds {
		err := try(askNode(v.Host, seed))
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", seed.ID, err))
	}
	return errors.Join(errs...)
}

// askNode asks a node for what it publishes: again, with pauses, while it is busy.
func askNode(h *p2p.Host, to peer.AddrInfo) archive.Ask {
	return func(ctx context.Context, question []byte) ([]byte, error) {
		for try := 1; ; try++ {
			answer, err := h.Ask(ctx, protocols.NodeID(to.ID), to.Addrs, p2p.InfoProtocol, question)
			if err == nil || try == busyTries || !errors.Is(err, p2p.ErrBusy) {
				return answer, err
			}
			if !repeat.Pause(ctx, busyPause) {
				return nil, ctx.Err()
			}
		}
	}
}
