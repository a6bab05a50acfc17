package library

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
)

const (
	refundAddress      = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	otherRefundAddress = "tb1qw508d6qejxtdg4y5r3zarvary0c5xw7kxpjzsx"
)

// A startup is the arguments of a program that calls Init, then CreateFederation or Join, then Open.
type startup struct {
	name       string
	cfg        frostfed.Config
	how        frostfed.SetupMethod // nil for a node that joins
	invitation frostfed.Invitation
}

func (s startup) init() error { return libtest.ErrorOf(frostfed.Init(s.cfg, s.name)) }

func (s startup) setUp() error {
	if s.how == nil {
		return frostfed.Join(s.cfg, s.invitation)
	}
	return frostfed.CreateFederation(context.Background(), s.cfg, s.how)
}

func (s startup) open() error {
	m, err := frostfed.Open(context.Background(), s.cfg)
	if err != nil {
		return err
	}
	return m.Close()
}

func (s startup) path(name string) string { return filepath.Join(s.cfg.Dir, name) }

// wantUnchanged checks that call returns want, which may be nil, without modifying the data directory.
func (s startup) wantUnchanged(t *testing.T, action string, call func(startup) error, want error) {
	t.Helper()
	before := readTree(t, s.cfg.Dir)
	libtest.WantError(t, action, call(s), want)
	if !maps.Equal(before, readTree(t, s.cfg.Dir)) {
		t.Errorf("%s modified the data directory", action)
	}
}

func newHost(t *testing.T, identity crypto.PrivKey) host.Host {
	h, err := barehost.New(barehost.Config{Identity: identity, Listen: true})
	must.Succeed(t, "start a host", err)
	t.Cleanup(func() { must.Succeed(t, "close the host", h.Close()) })
	return h
}

// newStartups returns three initialized nodes that haven't been set up: one for each way of doing that.
func newStartups(t *testing.T) []startup {
	configs, cards := libtest.InitMembers(t, "alice", "bob", "carol", "dave")
	how := libtest.ByCards(cards[:3]...)
	carol := configs[2]
	must.Do(t, frostfed.CreateFederation(t.Context(), carol, how))
	m := libtest.Open(t, carol)
	invitation := must.Get(m.Invite(libtest.Context(t)))
	must.Do(t, m.Close())

	charter := must.Get(os.ReadFile(filepath.Join(carol.Dir, "charter.toml")))
	return []startup{
		{name: "alice", cfg: configs[0], how: how},
		{name: "bob", cfg: configs[1], how: frostfed.ByCharter{Text: charter}},
		{name: "dave", cfg: configs[3], invitation: invitation},
	}
}

// interruptedStartups is like newStartups, but each node crashed just before its charter was renamed into place.
func interruptedStartups(t *testing.T) []startup {
	all := newStartups(t)
	for _, s := range all {
		must.Do(t, s.setUp())
		must.Do(t, os.Rename(s.path("charter.toml"), s.path(".new-1")))
	}
	return all
}

// startupsAfterAChange returns two founders and a node that joined, all stopped, with the arguments from their first
// run. The third founder has been replaced.
func startupsAfterAChange(t *testing.T) []startup {
	level.Need(t, level.CI)
	c := frostfedtest.NewCluster(t, 3, frostfedtest.WithNames("alice", "bob", "carol", "dave"))
	var cards []frostfed.Card
	for _, name := range c.Names() {
		cards = append(cards, must.Get(frostfed.ReadCard(c.Config(name))))
	}
	c.Replace("carol")
	for _, name := range c.Names() {
		c.Stop(name)
	}

	charter := must.Get(os.ReadFile(filepath.Join(c.Config("alice").Dir, "charter.toml")))
	invitation := must.Get(os.ReadFile(filepath.Join(c.Config("dave").Dir, "invitation.txt")))
	return []startup{
		{name: "alice", cfg: c.Config("alice"), how: libtest.ByCards(cards...)},
		{name: "bob", cfg: c.Config("bob"), how: frostfed.ByCharter{Text: charter}},
		{name: "dave", cfg: c.Config("dave"), invitation: frostfed.Invitation(invitation)},
	}
}

// Each node starts while all the others are offline.
func TestStartupIsRepeatable(t *testing.T) {
	t.Parallel()
	stages := []struct {
		name    string
		prepare func(*testing.T) []startup
		isSetUp bool
	}{
		{name: "before the federation exists", prepare: newStartups},
		{name: "after an interrupted setup", prepare: interruptedStartups},
		{name: "after a membership change", prepare: startupsAfterAChange, isSetUp: true},
	}
	strangers := newStartups(t)
	for _, stage := range stages {
		for _, hasHost := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/host=%v", stage.name, hasHost), func(t *testing.T) {
				for _, s := range stage.prepare(t) {
					if hasHost {
						s.cfg.Listen = nil
						s.cfg.Host = newHost(t, must.Get(frostfed.Identity(s.cfg)))
					}
					t.Run(s.name, func(t *testing.T) { checkRestarts(t, s, strangers, stage.isSetUp) })
				}
			})
		}
	}
}

// checkRestarts runs the startup code twice, and tries every mismatch before each run. strangers belong to another
// federation.
func checkRestarts(t *testing.T, s startup, strangers []startup, isSetUp bool) {
	card := must.Get(frostfed.ReadCard(s.cfg))
	for range 2 {
		checkMismatches(t, s, strangers, isSetUp)

		s.wantUnchanged(t, "Init", startup.init, nil)
		if got, _ := frostfed.Init(s.cfg, s.name); got != card {
			t.Errorf("Init = %q, want the original card %q", got, card)
		}
		if !isSetUp {
			must.Succeed(t, "the first setup", s.setUp())
			isSetUp = true
		}
		s.wantUnchanged(t, "setup", startup.setUp, nil)
		must.Succeed(t, "Open", s.open())
	}
}

func checkMismatches(t *testing.T, s startup, strangers []startup, isSetUp bool) {
	stranger := newHost(t, nil)
	_, zoe := libtest.InitMembers(t, "zoe")
	own := must.Get(frostfed.ReadCard(s.cfg))

	// A nil error means that the call isn't tried, because it doesn't use that argument.
	type mismatch struct {
		name              string
		change            func(*startup)
		init, setUp, open error
	}
	mismatches := []mismatch{
		{name: "name", change: func(s *startup) { s.name = "zoe" }, init: frostfed.ErrInitialized},
		{
			name:   "passphrase",
			change: func(s *startup) { s.cfg.Passphrase = []byte("a wrong guess") },
			init:   frostfed.ErrPassphrase, setUp: frostfed.ErrPassphrase, open: frostfed.ErrPassphrase,
		},
		{
			name:   "host",
			change: func(s *startup) { s.cfg.Listen, s.cfg.Host = nil, stranger },
			init:   p2p.ErrHost, setUp: p2p.ErrHost, open: p2p.ErrHost,
		},
		{
			name:   "refund address",
			change: func(s *startup) { s.cfg.Funds = funds.New(funds.Config{RefundAddress: refundAddress}) },
			init:   frostfed.ErrInitialized, open: frostfed.ErrFundsConfig,
		},
	}
	if isSetUp {
		others := map[string]func(*startup){
			"founders":   func(s *startup) { s.how = libtest.ByCards(own, zoe[0]) },
			"charter":    func(s *startup) { s.how = strangers[1].how },
			"invitation": func(s *startup) { s.how, s.invitation = nil, strangers[2].invitation },
		}
		if how, ok := s.how.(frostfed.ByCards); ok {
			renamed, moved := how, how
			renamed.Name = "other"
			moved.Network = "signet"
			others["federation name"] = func(s *startup) { s.how = renamed }
			others["network"] = func(s *startup) { s.how = moved }
		}
		for name, change := range others {
			other := mismatch{name: name, change: change, setUp: frostfed.ErrAlreadyInFederation}
			mismatches = append(mismatches, other)
		}
	}

	for _, m := range mismatches {
		wrong := s
		m.change(&wrong)
		if m.init != nil {
			wrong.wantUnchanged(t, "Init with the wrong "+m.name, startup.init, m.init)
		}
		if m.setUp != nil {
			wrong.wantUnchanged(t, "setup with the wrong "+m.name, startup.setUp, m.setUp)
		}
		if m.open != nil && isSetUp {
			wrong.wantUnchanged(t, "Open with the wrong "+m.name, startup.open, m.open)
			wrong.withSetup().wantUnchanged(t, "Open with Setup and the wrong "+m.name, startup.open, m.open)
		}
	}
}

func TestRepeatedInitComparesRefundAddresses(t *testing.T) {
	t.Parallel()
	s := startup{name: "alice", cfg: libtest.NewConfig(t)}
	s.cfg.Funds = funds.New(funds.Config{RefundAddress: refundAddress})
	must.Do(t, s.init())

	tests := map[string]error{
		refundAddress:      nil,
		otherRefundAddress: frostfed.ErrInitialized,
		"":                 frostfed.ErrInitialized,
	}
	for address, want := range tests {
		s.cfg.Funds = funds.New(funds.Config{RefundAddress: address})
		s.wantUnchanged(t, fmt.Sprintf("Init with refund address %q", address), startup.init, want)
	}
}

func TestInitFinishesAnInterruptedInit(t *testing.T) {
	t.Parallel()
	s := startup{name: "alice", cfg: libtest.NewConfig(t)}
	must.Do(t, s.init())
	must.Do(t, os.Remove(s.path("keys/seed.age"))) // the seed is written last

	must.Succeed(t, "Init", s.init())
	s.wantUnchanged(t, "Init again", startup.init, nil)
}

func TestOverlappingInitsLeaveAUsableMember(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	s := startup{name: "alice", cfg: libtest.NewConfig(t)}
	s.cfg.WorkFactor = 17 // slow enough for both calls to write a card before either writes its seed

	errs := libtest.Together(2, func(int) error { return s.init() })

	must.Succeed(t, fmt.Sprint("Init after two that returned ", errs), s.init())
}

func TestInitLeavesADamagedMemberAlone(t *testing.T) {
	t.Parallel()
	_, strangers := libtest.InitMembers(t, "alice")
	damage := map[string]func(startup) error{
		"no seed": func(s startup) error { return os.RemoveAll(s.path("keys")) },
		"no card": func(s startup) error { return os.Remove(s.path("card.txt")) },
		"another member's card": func(s startup) error {
			return os.WriteFile(s.path("card.txt"), []byte(strangers[0]), 0o600)
		},
	}
	for name, apply := range damage {
		s := newStartups(t)[0]
		must.Do(t, s.setUp())
		must.Do(t, apply(s))
		before := readTree(t, s.cfg.Dir)

		if err := s.init(); err == nil {
			t.Errorf("Init with %s succeeded, want an error", name)
		}
		if !maps.Equal(before, readTree(t, s.cfg.Dir)) {
			t.Errorf("Init with %s modified the data directory", name)
		}
	}
}

// A release puts its own module versions in a new charter, so after an upgrade they differ from the stored ones.
func TestCreateFederationIsRepeatableAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	s := newStartups(t)[0]
	must.Do(t, s.setUp())
	charter := must.Get(datadir.Dir(s.cfg.Dir).Charter())
	charter.Modules[0].Version++
	must.Do(t, os.WriteFile(s.path("charter.toml"), must.Get(charter.Text()), 0o600))

	s.wantUnchanged(t, "CreateFederation", startup.setUp, nil)
}

// offlineNode is a Bitcoin node that fails the first request that setup makes.
type offlineNode struct{ chain.Backend }

func (offlineNode) BlockHashAt(context.Context, int32) (chainhash.Hash, error) {
	return chainhash.Hash{}, errors.New("connection refused")
}

func TestRepeatedSetupChecksTheTermsAndDoesNotNeedTheBitcoinNode(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	var cards []frostfed.Card
	for _, name := range c.Names() {
		cards = append(cards, must.Get(frostfed.ReadCard(c.Config(name))))
	}
	c.Stop("member1")
	s := startup{cfg: c.Config("member1"), how: libtest.ByCards(cards...)}

	otherTerms := c.FundsConfig("member1")
	otherTerms.Terms.Pool = nil
	s.cfg.Funds = funds.New(otherTerms)
	s.wantUnchanged(t, "ByCards with other terms", startup.setUp, frostfed.ErrAlreadyInFederation)
	s.withSetup().wantUnchanged(t, "Open with other terms", startup.open, frostfed.ErrAlreadyInFederation)
	s.cfg.Funds = nil
	s.withSetup().wantUnchanged(t, "Open without funds", startup.open, frostfed.ErrFundsConfig)

	offline := c.FundsConfig("member1")
	offline.Chain = offlineNode{offline.Chain}
	s.cfg.Funds = funds.New(offline)
	s.wantUnchanged(t, "ByCards", startup.setUp, nil)
	must.Succeed(t, "Open with ByCards", s.withSetup().open())
	s.how = frostfed.ByCharter{Text: must.Get(os.ReadFile(s.path("charter.toml")))}
	s.wantUnchanged(t, "ByCharter", startup.setUp, nil)
	must.Succeed(t, "Open with ByCharter", s.withSetup().open())

	// The first run does need the node, and stores nothing without it.
	configs, cards := libtest.InitMembers(t, "alice", "bob")
	first := startup{cfg: configs[0], how: libtest.ByCards(cards...)}
	first.cfg.Funds = s.cfg.Funds
	if err := first.withSetup().open(); err == nil {
		t.Error("the first Open succeeded without a Bitcoin node, want an error")
	}
	libtest.WantError(t, "Open after that", first.open(), frostfed.ErrNoFederation)
}
