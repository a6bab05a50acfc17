package funds

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/membertest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A federation is a set of members on an in-memory network, running on synctest's virtual clock.
type federation struct {
	t       testing.TB
	charter *membership.Charter
	nodes   []*testNode

	// configure adjusts each node's configuration before it starts. It may be nil.
	configure func(*nodeConfig)
}

// A testNode is a member with its funds, its disk and its end of the network.
type testNode struct {
	*member.Member
	*Funds
	*membertest.Node
	ledger   *os.File
	stopLoop func()
}

// A nodeConfig describes a node that is about to start. Without wiring, the node is signing-only.
type nodeConfig struct {
	member.LoopConfig
	*Funds
}

// inFederation runs a test with four ready founders and a fifth node that hasn't started. It takes extra modules for
// the charter and a function for federation.configure.
func inFederation(
	t *testing.T, modules []membership.ModuleSpec, configure func(*nodeConfig), test func(t *testing.T, f *federation),
) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, newFederation(t, modules, configure)) })
}

func newFederation(t testing.TB, modules []membership.ModuleSpec, configure func(*nodeConfig)) *federation {
	nodes, charter, err := membertest.New(modules)
	f := &federation{t: t, charter: charter, configure: configure}
	must.Do(t, err)
	for _, n := range nodes {
		file, err := os.CreateTemp(t.TempDir(), "ledger")
		must.Do(t, err)
		t.Cleanup(func() { must.Do(t, file.Close()) })
		f.nodes = append(f.nodes, &testNode{Node: n, ledger: file})
	}

	for i := range 4 {
		f.start(i)
	}
	for _, n := range f.nodes[:4] {
		must.Do(t, n.Ready(f.context()))
	}
	return f
}

// start runs a node from its disk, and links it to the nodes before it.
func (f *federation) start(i int) {
	n := f.nodes[i]
	log := slog.New(slog.DiscardHandler)
	date := func() int64 { return time.Now().UnixMilli() }
	n.Funds = &Funds{
		dir:        datadir.Dir(f.t.TempDir()),
		log:        log,
		ledgerFile: n.ledger,
		refund:     n.Card.Refund.Address,
	}

	cfg := nodeConfig{Funds: n.Funds, LoopConfig: member.LoopConfig{
		Core:          core.Config{Charter: f.charter, Keys: n.Secrets, Rand: rand.Reader, Date: date},
		Records:       n.Disk.Records(),
		Store:         n,
		Log:           log,
		Name:          n.Card.Name,
		SaveApprovals: func([]byte) error { return nil },
		Space:         func() datadir.Space { return datadir.Space{Room: datadir.LowBytes} },
	}}
	if f.configure != nil {
		f.configure(&cfg)
	}
	cfg.Core.HasValidator = cfg.Validator != nil
	if n.wiring != nil {
		terms := must.Get(TermsOf(cfg.Core.Charter.Modules))
		n.info.HasBonds = terms.Bonds != nil
		n.hasPool = terms.Pool != nil
		cfg.Extension = &hooks{Funds: n.Funds}
	}

	var err error
	n.Member, n.stopLoop, err = member.StartLoop(cfg.LoopConfig, n)
	must.Do(f.t, err)
	f.t.Cleanup(n.stopLoop)
	if n.wiring == nil {
		n.member = n.Member
	}
	go n.followTips()

	link := func(local, remote *testNode) {
		local.Incoming <- p2p.PeerUp{ID: remote.Card.NodeID()}
		local.Incoming <- p2p.PeerClock{ID: remote.Card.NodeID(), Date: date(), At: time.Now()}
	}
	for _, peer := range f.nodes[:i] {
		link(n, peer)
		link(peer, n)
	}
}

func (f *federation) context() context.Context {
	ctx, cancel := context.WithTimeout(f.t.Context(), 10*time.Minute)
	f.t.Cleanup(cancel)
	return ctx
}

// each runs call on the nodes concurrently.
func (f *federation) each(nodes []*testNode, call func(ctx context.Context, n *testNode) error) {
	f.t.Helper()
	ctx := f.context()
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { errs[i] = call(ctx, n) })
	}
	wg.Wait()
	must.Do(f.t, errors.Join(errs...))
}

// open has a node open a proposal without voting for it, and returns the proposal's number.
func (f *federation) open(n *testNode, moduleName string, proposal []byte) module.ProposalID {
	f.t.Helper()
	change := member.Change{Module: moduleName, Body: proposal}
	p, err := n.Proposals().OpenOnce(f.context(), member.Opening{RequestID: rand.Text(), Change: change})
	must.Do(f.t, err)
	return p.ID
}

// pass advances the clock by a minute.
func (f *federation) pass() {
	<-time.After(time.Minute)
	synctest.Wait()
}

func (n *testNode) allProposals(ctx context.Context) ([]archive.Proposal, error) {
	page, err := n.Proposals().List(ctx, archive.ProposalQuery{}, 0)
	return xslices.Map(page.Items, func(p member.Proposal) archive.Proposal { return p.Proposal }), err
}
