package node

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/logging"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// bootstrapCapacity is the size of federation whose nodes, of all federations, a
// bootstrap node has room for at once; see the limits of package p2p.
const bootstrapCapacity = protocols.MaxMembers

// BootstrapOptions of StartBootstrap.
type BootstrapOptions struct {
	Dir      string // of its own; made if it is not there
	Listen   []string
	Announce []string
	Seeds    []string // other nodes of the DHT, if there are any
	QUIC     bool
	NoRelay  bool
	For      []*membership.Charter // members of these are relayed for under the limits of members
	Log      *slog.Logger
	Version  string
}

// Bootstrap is a node that helps others to find and to reach each other, and is a
// member of nothing: it serves the DHT, relays, and dials nodes back.
type Bootstrap struct {
	Host     *p2p.Host
	Registry *prometheus.Registry

	store *store.Store
}

// StartBootstrap runs a bootstrap node until ctx ends or Close is called. Its
// identity is made at the first start and kept in the folder, in the clear: it
// guards nothing but a name.
func StartBootstrap(ctx context.Context, o BootstrapOptions) (*Bootstrap, error) {
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("make folder: %w", err)
	}
	identity, err := bootstrapIdentity(filepath.Join(o.Dir, "identity"))
	if err != nil {
		return nil, err
	}
	// The lock comes before the network, as for a member.
	db, err := store.Open(o.Dir, []byte("bootstrap"))
	if err != nil {
		return nil, err
	}
	b := &Bootstrap{Registry: prometheus.NewRegistry(), store: db}
	cfg := p2p.Config{
		Identity: identity, Agent: "frostfed-bootstrap/" + o.Version, Listen: o.Listen, Announce: o.Announce, Seeds: o.Seeds,
		Capacity: bootstrapCapacity, AddrBook: addrBook{db}, Reachability: p2p.ReachPublic, QUIC: o.QUIC, NoRelay: o.NoRelay,
		Logger: logging.Limit(o.Log), Registerer: b.Registry, AllowLoopback: slices.ContainsFunc(o.Listen, loopback),
		Seed: true,
	}
	for _, charter := range o.For {
		for _, card := range charter.Cards {
			cfg.RelayFor = append(cfg.RelayFor, peer.ID(card.NodeID()))
		}
	}
	if cfg.Listen, err = listenable(o.Listen, o.Log); err == nil {
		b.Host, err = p2p.New(ctx, cfg)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return b, nil
}

// Close stops the node.
func (b *Bootstrap) Close() error { return errors.Join(b.Host.Close(), b.store.Close()) }

// bootstrapIdentity reads the 32-byte seed of an Ed25519 key, or makes it.
func bootstrapIdentity(path string) (crypto.PrivKey, error) {
	seed, err := durable.Read(path, ed25519.SeedSize)
	if errors.Is(err, fs.ErrNotExist) {
		seed = make([]byte, ed25519.SeedSize)
		rand.Read(seed)
		err = writeFile(path, seed)
	}
	if err != nil {
		return nil, fmt.Errorf("identity: %w", err)
	}
	if len(seed) != ed25519.SeedSize {
		return nil, hint.Add(fmt.Errorf("identity: %s has %d bytes instead of %d", path, len(seed), ed25519.SeedSize), "restore it, or delete it for a new one that nobody's seeds name")
	}
	key, _, err := crypto.GenerateEd25519Key(bytes.NewReader(seed))
	if err != nil {
		return nil, fmt.Errorf("identity: %w", err)
	}
	return key, nil
}
