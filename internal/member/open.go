package member

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/logging"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/datadir/recoveryfile"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// resources contains what Open loaded or acquired for a member. The fields don't change after Open returns.
type resources struct {
	Dir      datadir.Dir
	Charter  *membership.Charter
	Card     *membership.Card
	Host     *p2p.Host
	Recovery *recoveryfile.Writer
	Log      *slog.Logger
	Metrics  *prometheus.Registry // nil unless Config.Metrics is set

	APISocket net.Listener // see [Overrides]

	server serverSlot
	db     *store.Store
	names  *nameBook

	// extension is the member's Extension, or nil. Its type leaves out the methods that only the loop may call.
	extension interface {
		Start()
		Close() error
	}

	// disconnect cancels calls to the Bitcoin node, which stopLoop would otherwise wait for.
	disconnect context.CancelFunc

	// releaseOnce calls release the first time, and returns the same result from then on.
	releaseOnce func() error
}

// Open starts a member. ctx only applies to startup. The caller must call Close.
func Open(ctx context.Context, cfg Config) (_ *Member, err error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if err := cfg.Dir.CheckWriters(); err != nil {
		return nil, err
	}
	if cfg.Dir.IsRolledBack() {
		return nil, errRolledBack
	}

	keys, err := cfg.Dir.Unlock(cfg.Passphrase)
	if err != nil {
		return nil, err
	}
	r := &resources{Dir: cfg.Dir, Log: cfg.Log, APISocket: cfg.APISocket, names: new(nameBook)}
	if r.Charter, err = cfg.Dir.Charter(); err != nil {
		return nil, err
	}
	if r.Card, err = cfg.Dir.Card(); err != nil {
		return nil, err
	}

	if err := cfg.CheckSettings(); err != nil {
		return nil, err
	}
	if err := cfg.CheckModules(r.Charter.Modules); err != nil {
		return nil, err
	}
	invitation, err := cfg.Dir.Invitation()
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	// Lock the database before starting the network, so that a second process can't send messages under this identity.
	self := protocols.IDOf(keys.Identity.Public().(ed25519.PublicKey))
	if r.db, err = cfg.Dir.OpenDatabase(r.Charter, self); err != nil {
		return nil, err
	}
	r.Recovery = recoveryfile.NewWriter(string(cfg.Dir), cfg.RecoveryCopy, cfg.Log)
	memberCtx, disconnect := context.WithCancel(context.Background())
	r.disconnect = disconnect
	r.releaseOnce = sync.OnceValue(r.release)

	// Turn a panic into an error, since the database would otherwise stay locked.
	var l *loop
	err = logging.Catch(cfg.Log, "module startup", func() (err error) {
		l, err = r.newLoop(memberCtx, cfg, keys, invitation)
		return err
	})
	if err != nil {
		disconnect()
		return nil, errors.Join(err, r.release())
	}
	m := l.member
	m.resources = r

	defer func() {
		if err != nil {
			err = errors.Join(err, m.Close())
		}
	}()
	if r.Host, err = r.newHost(cfg, keys, invitation, l.firstPeers()); err != nil {
		return nil, err
	}
	if err := l.runOn(r.Host); err != nil {
		return nil, err
	}
	if err := cfg.Dir.ClearRestored(r.db); err != nil {
		return nil, err
	}

	h := history{m}
	r.Host.HandleQueries(p2p.HistoryProtocol, h.answer)
	m.wg.Go(h.follow)
	if r.extension != nil {
		r.extension.Start()
	}
	return m, nil
}

// newLoop restores the member from the database. Canceling memberCtx aborts its calls to the Bitcoin node and the pool
// node.
func (r *resources) newLoop(
	memberCtx context.Context, cfg Config, keys *memberkey.Keys, invitation *membership.Invitation,
) (*loop, error) {
	records, err := r.db.Load()
	if err != nil {
		return nil, err
	}

	loopConfig := LoopConfig{
		Core: core.Config{
			Charter:      r.Charter,
			Keys:         keys,
			Invitation:   invitation,
			HasValidator: cfg.Validator != nil,
			Allow:        cfg.Allow,
			Rand:         rand.Reader,
			Date:         func() protocols.UnixMilli { return time.Now().UnixMilli() },
			Restored:     cfg.Dir.IsRestored(),
			Tuning:       cfg.tuning(),
		},
		Records:      records,
		Store:        r.db,
		Log:          cfg.Log,
		Name:         r.Card.Name,
		Validator:    cfg.Validator,
		SaveEvidence: cfg.Dir.SaveEvidence,
		Recovery:     r.Recovery,
		NewRoster:    r.names.set,

		PauseMark:     cfg.Dir.PauseMark(),
		SavePauseMark: cfg.Dir.SavePauseMark,
		SaveApprovals: cfg.Dir.SaveApprovals,
		Space:         cfg.Dir.Space,

		MarkRolledBack: cfg.Dir.MarkRolledBack,
	}

	if cfg.Funds != nil {
		if loopConfig.Extension, err = cfg.Funds.Extend(memberCtx, cfg, r.Charter); err != nil {
			return nil, err
		}
		r.extension = loopConfig.Extension
	}
	return restore(loopConfig)
}

// newHost starts the member's network. peers lists the nodes to connect to initially.
func (r *resources) newHost(
	cfg Config, keys *memberkey.Keys, invitation *membership.Invitation, peers []*membership.Card,
) (*p2p.Host, error) {
	hostConfig, err := cfg.Network.HostConfig(keys.Identity)
	if err != nil {
		return nil, err
	}

	hostConfig.Federation = r.Charter.ID()
	if cfg.Metrics {
		r.Metrics = prometheus.NewRegistry()
		hostConfig.Registerer = r.Metrics
	}
	hostConfig.Capacity = maxLinks
	hostConfig.AddrRecords = peering.AddrRecords{Identity: hostConfig.Identity}
	hostConfig.AddrBook = peering.AddrBook{DB: r.db}
	r.names.set(peers)
	hostConfig.Logger = slog.New(namingHandler{logging.Limit(cfg.Log).Handler(), r.names})
	if hostConfig.Neighbors, err = peering.Neighbors(r.Charter, cfg.Network.Neighbors); err != nil {
		return nil, err
	}

	hostConfig.MemberAddrs = make(map[peer.ID][]string)
	for _, card := range peers {
		id := peer.ID(card.NodeID())
		hostConfig.Members = append(hostConfig.Members, id)
		hostConfig.MemberAddrs[id] = slices.DeleteFunc(slices.Clone(card.Addrs), isUnusable)
	}
	if invitation != nil {
		// Don't use the invitation's addresses as seed nodes, because a seed node would keep a member's resource quota
		// even after leaving the federation.
		for _, text := range invitation.Addrs {
			if info, err := peer.AddrInfoFromString(text); err == nil && len(info.Addrs) > 0 {
				hostConfig.MemberAddrs[info.ID] = append(hostConfig.MemberAddrs[info.ID], info.Addrs[0].String())
			}
		}
	}

	// The host outlives Open's context. It must not inherit that context's values either, because libp2p reads them as
	// dial options.
	return p2p.New(context.Background(), hostConfig)
}

// isUnusable reports whether an address on a card fails to parse. Another member chose the address, so it must not
// prevent this one from starting.
func isUnusable(addr string) bool {
	_, err := peering.ParseAddrs([]string{addr})
	return err != nil
}

// Extension returns the member's [Extension], or nil in a signing-only federation. It's meant for a type assertion by
// the package that implements it. The result is untyped because only the loop may call most of an Extension's methods.
func (r *resources) Extension() any { return r.extension }

// HasFunds reports whether the member's federation holds bitcoin, rather than only signing.
func (r *resources) HasFunds() bool { return r.extension != nil }

// Close stops the server, the loop and the network, then releases the database. It doesn't wait for the validator.
// Later calls return the same result.
func (m *Member) Close() error {
	err := m.server.close() // first, so that the socket is gone before another process can lock the directory
	m.disconnect()
	m.stopLoop()
	return errors.Join(err, m.releaseOnce())
}

// release closes everything that Open acquired. The database goes last, because it holds the data directory's lock.
func (r *resources) release() error {
	r.Recovery.Close()

	var err error
	if r.Host != nil {
		err = r.Host.Close()
	}
	if r.extension != nil {
		err = errors.Join(err, r.extension.Close())
	}
	return errors.Join(err, r.db.Close())
}
