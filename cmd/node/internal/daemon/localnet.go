package daemon

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/p2p"
)

// LocalnetPassphrase is the name of the passphrase file in each [Localnet] member's data directory.
const LocalnetPassphrase = "passphrase"

// A Localnet is a test federation whose data directories are all created together.
type Localnet struct {
	Name    string      // federation name
	Dir     string      // parent of the data directories, one per name
	Names   []string    // founder names
	Joiners []string    // nodes that get a data directory but aren't founders
	File    config.File // settings shared by all members

	// Listen maps each name to its multiaddr on this machine. If it's nil, the members share a private network, and
	// each one runs on a host named after it.
	Listen map[string]string

	// Pool is nil unless the federation runs a mining pool. PoolPublic maps names to their pool.public settings.
	Pool       *funds.PoolTerms
	PoolPublic map[string]string
}

// Create creates the federation, which holds bitcoin on node's chain. The node must be synced. The data directories are
// built in a temporary directory that is then renamed, so l.Dir is created atomically.
func (l Localnet) Create(ctx context.Context, node chain.Backend) error {
	birthday, err := Birthday(ctx, node)
	if err != nil {
		return err
	}

	parent := filepath.Dir(filepath.Clean(l.Dir))
	tempDir, err := os.MkdirTemp(parent, durable.Unfinished)
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(tempDir) }() // already gone on success

	method := frostfed.ByCards{Name: l.Name, Network: l.File.Network}
	// The founders share one value, so that the chain's headers are only read once.
	sharedFunds := funds.New(funds.Config{Chain: node, Terms: funds.Terms{Birthday: birthday, Pool: l.Pool}})
	var members []frostfed.Config
	for i, name := range slices.Concat(l.Names, l.Joiners) {
		cfg, card, err := l.initMember(filepath.Join(tempDir, name), name)
		if err != nil {
			return fmt.Errorf("initialize member %s: %w", name, err)
		}
		if i < len(l.Names) {
			cfg.Funds = sharedFunds
			members = append(members, cfg)
			method.Cards = append(method.Cards, card)
		}
	}
	for _, cfg := range members {
		if err := frostfed.CreateFederation(ctx, cfg, method); err != nil {
			return err
		}
	}

	if err := os.Rename(tempDir, l.Dir); err != nil {
		return err
	}
	return durable.SyncDir(parent)
}

func (l Localnet) initMember(dir, name string) (frostfed.Config, frostfed.Card, error) {
	file := l.File
	if l.Listen != nil {
		file.Listen = []string{l.Listen[name]}
	} else {
		file.Announce = []string{fmt.Sprintf("/dns4/%s/tcp/%d", name, peering.DefaultPort)}
	}
	file.Pool.Public = l.PoolPublic[name]
	file.LAN = true
	file.Reachability = p2p.ReachPublic

	cfg := Config(dir, file)
	cfg.Passphrase = []byte(rand.Text())
	cfg.WorkFactor = keystore.WorkFast // a random passphrase doesn't need stretching
	card, err := frostfed.Init(cfg, name)
	if err != nil {
		return cfg, card, err
	}

	line := fmt.Appendln(nil, string(cfg.Passphrase))
	if err := durable.Create(filepath.Join(dir, LocalnetPassphrase), line, 0o600); err != nil {
		return cfg, card, err
	}
	return cfg, card, file.Write(dir)
}
