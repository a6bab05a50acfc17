package node

import (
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
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/logging"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/recoveryfile"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Config describes a member. Package frostfed documents the fields.
type Config struct {
	Dir          Dir
	Passphrase   []byte
	Network      Network
	Log          *slog.Logger // nil: no log
	Validator    member.Validator
	Modules      []module.Instance
	Bitcoin      Bitcoin
	RecoveryCopy string
	Metrics      prometheus.Registerer // for the metrics of package p2p; nil: none
}

// A Node is a running member. Its operations are those of its daemon.
type Node struct {
	*member.Daemon
	Host     *p2p.Host
	Charter  *membership.Charter
	Card     *membership.Card
	Recovery *recoveryfile.Writer

	db      *store.Store
	names   nameBook
	history sync.WaitGroup // the goroutine of followHistory

	// disconnect ends the calls to the Bitcoin node, for which the daemon's Close would wait.
	disconnect context.CancelFunc

	closeOnce sync.Once
	closeErr  error
}

// Open starts a member. ctx limits only the start, and the caller must call Close.
func Open(ctx context.Context, cfg Config) (_ *Node, err error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if err := cfg.Dir.checkWriters(); err != nil {
		return nil, err
	}
	keys, err := cfg.Dir.Keys(cfg.Passphrase)
	if err != nil {
		return nil, err
	}
	n := new(Node)
	if n.Charter, err = cfg.Dir.Charter(); err != nil {
		return nil, err
	}
	if n.Card, err = cfg.Dir.Card(); err != nil {
		return nil, err
	}
	if err := cfg.checkModules(n.Charter.Modules); err != nil {
		return nil, err
	}
	invitation, err := cfg.Dir.Invitation()
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := cfg.Dir.CheckDatabase(); err != nil {
		return nil, err
	}

	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close())
		}
	}()
	// The database is locked before the network starts, so that a second process never sends messages under this
	// identity.
	self := protocols.IDOf(keys.Identity.Public().(ed25519.PublicKey))
	if n.db, err = store.Open(cfg.Dir.path(stateDir), databaseOwner(n.Charter, self)); err != nil {
		return nil, err
	}
	if err := cfg.Dir.markStarted(); err != nil {
		return nil, err
	}
	n.Recovery = recoveryfile.NewWriter(string(cfg.Dir), cfg.RecoveryCopy, cfg.Log)
	if n.Daemon, err = n.newDaemon(cfg, keys, invitation); err != nil {
		return nil, err
	}
	if n.Host, err = n.newHost(cfg, keys, invitation); err != nil {
		return nil, err
	}
	if err := n.Run(n.Host); err != nil {
		return nil, err
	}
	if err := cfg.Dir.clearRestored(n.db); err != nil {
		return nil, err
	}
	n.Host.HandleQuestions(p2p.HistoryProtocol, n.answerHistory)
	n.history.Go(n.followHistory)
	return n, nil
}

func (n *Node) newDaemon(cfg Config, keys *memberkey.Keys, invitation *membership.Invitation) (*member.Daemon, error) {
	records, err := n.db.Load()
	if err != nil {
		return nil, err
	}
	dc := member.Config{
		Core: core.Config{
			Charter:      n.Charter,
			Keys:         keys,
			Invitation:   invitation,
			Modules:      cfg.Modules,
			HasValidator: cfg.Validator != nil,
			Rand:         rand.Reader,
			Date:         func() int64 { return time.Now().UnixMilli() },
			Restored:     cfg.Dir.isRestored(),
		},
		Records:      records,
		Store:        n.db,
		Log:          cfg.Log,
		Name:         n.Card.Name,
		Validator:    cfg.Validator,
		SaveEvidence: cfg.Dir.saveEvidence,
		Recovery:     n.Recovery,
		NewRoster:    n.names.set,
	}
	var lifetime context.Context
	lifetime, n.disconnect = context.WithCancel(context.Background())
	if err := cfg.connect(lifetime, n.Charter, &dc); err != nil {
		return nil, err
	}
	return member.New(dc)
}

func (n *Node) newHost(cfg Config, keys *memberkey.Keys, invitation *membership.Invitation) (*p2p.Host, error) {
	pc, err := cfg.Network.p2pConfig(keys.Identity)
	if err != nil {
		return nil, err
	}
	pc.Federation = n.Charter.ID()
	pc.Registerer = cfg.Metrics
	pc.Capacity = member.MaxLinks
	pc.AddrRecords, pc.AddrBook = addrRecords{pc.Identity}, addrBook{n.db}
	n.names.set(n.FirstPeers())
	pc.Logger = slog.New(namingHandler{logging.Limit(cfg.Log).Handler(), &n.names})
	if pc.Neighbours, err = Neighbours(n.Charter, cfg.Network.Neighbours); err != nil {
		return nil, err
	}
	pc.MemberAddrs = make(map[peer.ID][]string)
	for _, card := range n.FirstPeers() {
		id := peer.ID(card.NodeID())
		pc.Members = append(pc.Members, id)
		pc.MemberAddrs[id] = slices.DeleteFunc(slices.Clone(card.Addrs), isUnusable)
	}
	if invitation != nil {
		// The invitation's addresses are not used as seed nodes, because a seed node would keep a member's resource
		// quota even after it has left the federation.
		for _, text := range invitation.Addrs {
			if info, err := peer.AddrInfoFromString(text); err == nil && len(info.Addrs) > 0 {
				pc.MemberAddrs[info.ID] = append(pc.MemberAddrs[info.ID], info.Addrs[0].String())
			}
		}
	}
	return p2p.New(context.Background(), pc)
}

// isUnusable reports whether an address on a card does not parse. Another member has chosen it, so it must not keep
// this member from starting.
func isUnusable(addr string) bool {
	_, err := parseAddrs([]string{addr})
	return err != nil
}

// Close stops the daemon, then the network, and then releases the database. Later calls return the same result.
func (n *Node) Close() error {
	n.closeOnce.Do(func() {
		if n.disconnect != nil {
			n.disconnect()
		}
		if n.Daemon != nil {
			n.Daemon.Close()
			n.history.Wait()
		}
		if n.Recovery != nil {
			n.Recovery.Close()
		}
		if n.Host != nil {
			n.closeErr = n.Host.Close()
		}
		if n.db != nil {
			n.closeErr = errors.Join(n.closeErr, n.db.Close())
		}
	})
	return n.closeErr
}

// Invite returns an invitation that names the current committee, with the addresses at which this member listens and at
// which it has reached other members.
func (n *Node) Invite(ctx context.Context) (*membership.Invitation, error) {
	status, err := n.Status(ctx)
	if err != nil {
		return nil, err
	}
	if status.Role != member.Member && status.Role != member.Leaving {
		return nil, member.ErrNotMember
	}
	addrs := n.Host.Addrs()
	for _, p := range n.Host.Peers() {
		if p.Up && p.Direct && !p.Inbound && status.Committee.Has(p.ID) {
			addrs = append(addrs, p.Addr+"/p2p/"+peer.ID(p.ID).String())
		}
	}
	addrs = slices.DeleteFunc(addrs, func(addr string) bool { return len(addr) > membership.MaxInvitationAddrSize })
	cards := protocols.Map(status.Members, func(p member.Peer) *membership.Card { return p.Card })
	addrs = addrs[:min(len(addrs), membership.MaxInvitationAddrs)]
	invitation, err := membership.NewInvitation(n.Charter, status.Committee.Number, cards, addrs)
	if err != nil {
		return nil, err
	}
	if status.Committee.Number == 0 {
		return invitation, nil // There is no key yet, and its ceremony may be waiting for the invited node.
	}
	// With bonds, the invitation names the key under which the newcomer pays its deposit.
	deposit, err := n.Bonds().DepositAddress(ctx, n.Card)
	if errors.Is(err, member.ErrNoBonds) {
		return invitation, nil
	} else if err != nil {
		return nil, err
	}
	return invitation.WithTreasury(deposit.Lock.Key), nil
}

// saveEvidence writes a proof of cheating as evidence/ID.pem. It keeps the first proof of each offence.
func (d Dir) saveEvidence(e *evidence.Evidence, verdict evidence.Verdict) error {
	if err := os.MkdirAll(d.path(evidenceDir), 0o700); err != nil {
		return err
	}
	path := filepath.Join(d.path(evidenceDir), verdict.ID.String()+".pem")
	if err := durable.Create(path, e.PEM(), 0o600); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
