package library

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
)

// Cards and charters can't be changed once the other members have them, so any call that stores something must reject a
// configuration that the node could never run with.
func TestWrongConfigIsRefusedBeforeAnythingIsStored(t *testing.T) {
	t.Parallel()
	ctx := libtest.Context(t)

	// Alice has run, Bob has completed setup but never run, and Carol only has a card.
	configs, cards := libtest.InitMembers(t, "alice", "bob", "carol")
	alice, bob, carol := configs[0], configs[1], configs[2]
	must.Succeed(t, "CreateFederation as alice", frostfed.CreateFederation(ctx, alice, libtest.ByCards(cards...)))
	must.Succeed(t, "CreateFederation as bob", frostfed.CreateFederation(ctx, bob, libtest.ByCards(cards...)))
	m := libtest.Open(t, alice)
	invitation, err := m.Invite(ctx)
	must.Succeed(t, "Invite", err)
	must.Succeed(t, "Close", m.Close())
	charter, err := os.ReadFile(filepath.Join(alice.Dir, "charter.toml"))
	must.Succeed(t, "read the charter", err)

	create := func(how frostfed.SetupMethod) func(frostfed.Config) error {
		return func(cfg frostfed.Config) error { return frostfed.CreateFederation(ctx, cfg, how) }
	}
	confirm := func(context.Context, frostfed.Summary) (bool, error) { return true, nil }
	show := func(string) { t.Fatal("setup started, want it refused") }
	calls := []struct {
		name   string
		member frostfed.Config
		call   func(frostfed.Config) error
	}{
		{"Init", libtest.NewConfig(t), func(cfg frostfed.Config) error {
			_, err := frostfed.Init(cfg, "dave")
			return err
		}},
		{"ByCards", carol, create(libtest.ByCards(cards...))},
		{"ByCharter", carol, create(frostfed.ByCharter{Text: charter})},
		{"ByNewCode", carol, create(frostfed.ByNewCode{Name: "test", Founders: 2, Show: show, Confirm: confirm})},
		{"ByCode", carol, create(frostfed.ByCode{Confirm: confirm})},
		{"Join", carol, func(cfg frostfed.Config) error { return frostfed.Join(cfg, invitation) }},
		{"Rejoin", alice, func(cfg frostfed.Config) error { return frostfed.Rejoin(cfg, invitation) }},
		{"Open", bob, func(cfg frostfed.Config) error {
			_, err := frostfed.Open(ctx, cfg)
			return err
		}},
	}

	stranger, err := barehost.New(barehost.Config{})
	must.Succeed(t, "start a host", err)
	defer stranger.Close()
	strangerID := "/p2p/" + stranger.ID().String()
	tor := p2p.Proxy{Address: "127.0.0.1:9050"}
	mistakes := []struct {
		name string
		cfg  frostfed.Config
		want error
	}{
		{"a host with another identity", frostfed.Config{Host: stranger}, p2p.ErrHost},
		{"no multiaddr", frostfed.Config{Listen: []string{"127.0.0.1:9470"}}, p2p.ErrAddress},
		{"listening on a name", frostfed.Config{Listen: []string{"/dns4/localhost/tcp/9470"}}, p2p.ErrAddress},
		{"no certificate", frostfed.Config{Listen: []string{"/ip4/127.0.0.1/tcp/0/tls/ws"}}, p2p.ErrAddress},
		{"announcing a wildcard", frostfed.Config{Announce: []string{"/ip4/0.0.0.0/tcp/9470"}}, p2p.ErrAddress},
		{"announcing no port", frostfed.Config{Announce: []string{"/ip4/127.0.0.1"}}, p2p.ErrAddress},
		{"a seed without an ID", frostfed.Config{Seeds: []string{"/ip4/127.0.0.1/tcp/9470"}}, p2p.ErrAddress},
		{"a seed without an address", frostfed.Config{Seeds: []string{strangerID}}, p2p.ErrAddress},
		{"announcing another", frostfed.Config{Announce: []string{"/ip6/::1/tcp/1" + strangerID}}, p2p.ErrAddress},
		{"half a certificate", frostfed.Config{Certificate: p2p.Certificate{CertFile: "a.pem"}}, p2p.ErrAddress},
		{"an unknown reachability", frostfed.Config{Reachability: "maybe"}, p2p.ErrReachability},
		{"a proxy's URL", frostfed.Config{Proxy: p2p.Proxy{Address: "socks5://" + tor.Address}}, p2p.ErrProxy},
		{"bypassing the proxy", frostfed.Config{Proxy: tor, QUIC: true}, p2p.ErrProxy},
	}

	for _, c := range calls {
		for _, mistake := range mistakes {
			action := c.name + " with " + mistake.name
			cfg := mistake.cfg
			cfg.Dir = c.member.Dir
			cfg.Passphrase = c.member.Passphrase
			cfg.WorkFactor = c.member.WorkFactor
			before := readTree(t, filepath.Dir(cfg.Dir))

			err := c.call(cfg)

			libtest.WantError(t, action, err, mistake.want)
			if advice := hint.Of(err); advice == "" || !strings.Contains(err.Error(), advice) {
				t.Errorf("%s: error = %v, want it to include a hint", action, err)
			}
			if !maps.Equal(before, readTree(t, filepath.Dir(cfg.Dir))) {
				t.Fatalf("%s modified the data directory", action)
			}
		}
	}

	carol.Passphrase = []byte("a wrong guess")
	libtest.WantError(t, "CreateFederation with a wrong passphrase",
		frostfed.CreateFederation(ctx, carol, libtest.ByCards(cards...)), frostfed.ErrPassphrase)
	libtest.WantError(t, "Join with a wrong passphrase", frostfed.Join(carol, invitation), frostfed.ErrPassphrase)
}

func TestNonLocalCardAddressMustBeAnnounced(t *testing.T) {
	cfg := libtest.NewConfig(t)
	cfg.Listen = []string{"/ip4/192.0.2.77/tcp/9470"}
	_, err := frostfed.Init(cfg, "alice")
	libtest.WantError(t, "Init with a non-local address", err, p2p.ErrAddress)

	cfg.Announce = cfg.Listen
	_, err = frostfed.Init(cfg, "alice")
	must.Succeed(t, "Init for another machine", err)
}

// readTree returns the contents of every file under root, by path. Directories have empty contents.
func readTree(t *testing.T, root string) map[string]string {
	t.Helper()
	tree := make(map[string]string)
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			tree[path] = ""
			return err
		}
		content, err := os.ReadFile(path)
		tree[path] = string(content)
		return err
	})
	must.Succeed(t, "read "+root, err)
	return tree
}
