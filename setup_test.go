package frostfed_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/base/errno"
	"github.com/frostfed/frostfed/internal/protocols/setupcode"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
)

// createByCode runs a setup session started by the first member. It returns each founder's summary and error.
func createByCode(t *testing.T, configs []frostfed.Config, confirms func(i int) bool) ([]frostfed.Summary, []error) {
	ctx := libtest.Context(t)
	summaries := make([]frostfed.Summary, len(configs))
	codes := make(chan string, len(configs))

	errs := libtest.Together(len(configs), func(i int) error {
		confirm := func(_ context.Context, s frostfed.Summary) (bool, error) {
			summaries[i] = s
			return confirms(i), nil
		}
		if i > 0 {
			return frostfed.CreateFederation(ctx, configs[i], frostfed.ByCode{Code: <-codes, Confirm: confirm})
		}

		defer close(codes)
		show := func(code string) {
			for range configs[1:] {
				codes <- strings.ToLower(code)
			}
		}
		how := frostfed.ByNewCode{Name: "test", Network: "signet", Founders: len(configs), Show: show, Confirm: confirm}
		return frostfed.CreateFederation(ctx, configs[0], how)
	})
	return summaries, errs
}

func TestFoundersSeeOneVerificationCodeAndThenSign(t *testing.T) {
	t.Parallel()
	configs, _ := libtest.InitMembers(t, "alice", "bob", "carol")
	summaries, errs := createByCode(t, configs, func(int) bool { return true })
	must.Succeed(t, "CreateFederation", errors.Join(errs...))

	for i, s := range summaries {
		founder := fmt.Sprint("founder ", i)
		wantEqual(t, founder+": VerificationCode", s.VerificationCode, summaries[0].VerificationCode)
		wantEqual(t, founder+": the length of VerificationCode", len(s.VerificationCode), len("1234 5678"))
		wantEqual(t, founder+": Name", s.Name, "test")
		wantEqual(t, founder+": Network", s.Network, "signet")

		got := slices.Sorted(slices.Values(s.Founders))
		if want := []string{"alice", "bob", "carol"}; !slices.Equal(got, want) {
			t.Errorf("%s: Founders = %v, want %v", founder, got, want)
		}
	}

	var members []*frostfed.Member
	for _, cfg := range configs {
		members = append(members, libtest.Open(t, cfg, members...))
	}
	key := libtest.MakeKey(t, "first", members...)
	libtest.SignAndVerify(t, key, key.PublicKey(), "hello")
	if address, err := key.Address(0); err != nil || !strings.HasPrefix(address, "tb1p") {
		t.Errorf("Address(0) = %q, %v; want a signet Taproot address", address, err)
	}
}

func TestSetupFailsIfOneFounderSeesAnotherVerificationCode(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	configs, _ := libtest.InitMembers(t, "alice", "bob")
	_, errs := createByCode(t, configs, func(i int) bool { return i == 0 })

	for i, cfg := range configs {
		libtest.WantError(t, "CreateFederation", errs[i], setupcode.ErrDeclined)
		_, err := frostfed.Open(t.Context(), cfg)
		libtest.WantError(t, "Open after declining setup", err, frostfed.ErrNoFederation)
	}
}

func TestSetupRefusesBadInputAndChangesNothing(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	configs, cards := libtest.InitMembers(t, "alice", "bob", "carol")
	alice := configs[0]

	empty := libtest.NewConfig(t)
	badInits := map[string]func(cfg *frostfed.Config, name *string){
		"a name with a space": func(_ *frostfed.Config, name *string) { *name = "a b" },
		"no passphrase":       func(cfg *frostfed.Config, _ *string) { cfg.Passphrase = nil },
		"no directory":        func(cfg *frostfed.Config, _ *string) { cfg.Dir = "" },
		"a bad address":       func(cfg *frostfed.Config, _ *string) { cfg.Announce = []string{"example.org:1"} },
	}
	for what, change := range badInits {
		cfg := empty
		name := "dave"
		change(&cfg, &name)
		if _, err := frostfed.Init(cfg, name); err == nil {
			t.Errorf("Init with %s succeeded, want an error", what)
		}
	}

	_, err := frostfed.Open(ctx, empty)
	libtest.WantError(t, "Open of an empty directory", err, frostfed.ErrNotInitialized)
	_, err = frostfed.Init(alice, "dave")
	libtest.WantError(t, "Init with another name", err, frostfed.ErrInitialized)
	if card, err := frostfed.ReadCard(alice); card != cards[0] {
		t.Errorf("ReadCard = %q, %v; want the card that Init returned", card, err)
	}

	confirm := func(context.Context, frostfed.Summary) (bool, error) { return true, nil }
	badMethods := map[string]frostfed.SetupMethod{
		"nothing":                  nil,
		"one card":                 libtest.ByCards(cards[0]),
		"a card twice":             libtest.ByCards(cards[0], cards[0]),
		"a damaged card":           libtest.ByCards(cards[0], cards[1][:100]),
		"only the cards of others": libtest.ByCards(cards[1], cards[2]),
		"an unknown network":       frostfed.ByCards{Name: "test", Network: "moon", Cards: cards},
		"a mistyped code":          frostfed.ByCode{Code: "1234", Confirm: confirm},
		"no way to confirm":        frostfed.ByNewCode{Name: "test", Network: "regtest", Founders: 2},
	}
	for what, how := range badMethods {
		if err := frostfed.CreateFederation(ctx, alice, how); err == nil {
			t.Errorf("CreateFederation with %s succeeded, want an error", what)
		}
	}

	if err := frostfed.Join(alice, "frostinvite1:AAAA"); err == nil {
		t.Error("Join with a damaged invitation succeeded, want an error")
	}
	_, err = frostfed.Open(ctx, alice)
	libtest.WantError(t, "Open after the failed calls", err, frostfed.ErrNoFederation)

	must.Succeed(t, "CreateFederation", frostfed.CreateFederation(ctx, alice, libtest.ByCards(cards...)))
	must.Succeed(t, "the same CreateFederation again",
		frostfed.CreateFederation(ctx, alice, libtest.ByCards(cards[2], cards[1], cards[0])))
	libtest.WantError(t, "CreateFederation with other cards",
		frostfed.CreateFederation(ctx, alice, libtest.ByCards(cards[:2]...)), frostfed.ErrAlreadyInFederation)

	wrong := alice
	wrong.Passphrase = []byte("guess")
	_, err = frostfed.Open(ctx, wrong)
	libtest.WantError(t, "Open with a wrong passphrase", err, frostfed.ErrPassphrase)

	wrong = alice
	wrong.Seeds = []string{"nonsense"}
	if _, err = frostfed.Open(ctx, wrong); err == nil {
		t.Error("Open with a bad seed node succeeded, want an error")
	}

	libtest.Open(t, alice)
	_, err = frostfed.Open(ctx, alice)
	libtest.WantError(t, "a second Open", err, frostfed.ErrLocked)
}

func TestMemberStopsWhenItsDatabaseDisappears(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	configs, cards := libtest.InitMembers(t, "alice", "bob")
	must.Succeed(t, "CreateFederation", frostfed.CreateFederation(t.Context(), configs[0], libtest.ByCards(cards...)))
	m, err := frostfed.Open(t.Context(), configs[0])
	must.Succeed(t, "Open", err)
	must.Succeed(t, "Err of a running member", m.Err())

	must.Succeed(t, "delete the database", os.Remove(filepath.Join(configs[0].Dir, "state", "state.db")))
	libtest.WantError(t, "Ready", m.Ready(libtest.Context(t)), frostfed.ErrDisk)
	<-m.Done()
	if err := m.Close(); err == nil {
		t.Error("Close succeeded, want the database error")
	}
	libtest.WantError(t, "Err", m.Err(), frostfed.ErrDisk)
}

func TestMemberRunsOnTheApplicationsOwnHost(t *testing.T) {
	t.Parallel()
	configs, cards := libtest.InitMembers(t, "alice", "bob")
	for _, cfg := range configs {
		must.Succeed(t, "CreateFederation", frostfed.CreateFederation(t.Context(), cfg, libtest.ByCards(cards...)))
	}
	newHost := func(identity crypto.PrivKey) host.Host {
		h, err := barehost.New(barehost.Config{Identity: identity, Listen: true})
		must.Succeed(t, "start a host", err)
		t.Cleanup(func() { must.Succeed(t, "close the host", h.Close()) })
		return h
	}

	cfg := configs[0]
	cfg.Listen = nil
	cfg.Host = newHost(nil)
	_, err := frostfed.Open(t.Context(), cfg)
	libtest.WantError(t, "Open on a host with another identity", err, p2p.ErrHost)

	identity, err := frostfed.Identity(cfg)
	must.Succeed(t, "Identity", err)
	cfg.Host = newHost(identity)
	_, err = frostfed.Init(cfg, "alice")
	must.Succeed(t, "Init again, with the host", err)
	must.Succeed(t, "CreateFederation again, with the host",
		frostfed.CreateFederation(t.Context(), cfg, libtest.ByCards(cards...)))

	alice := libtest.Open(t, cfg)
	bob := libtest.Open(t, configs[1], alice)
	key := libtest.MakeKey(t, "first", alice, bob)
	libtest.SignAndVerify(t, key, key.PublicKey(), "on my own host")

	must.Succeed(t, "Close", alice.Close())
	isOurs := func(id protocol.ID) bool { return strings.HasPrefix(string(id), "/frostfed/") }
	if handlers := cfg.Host.Mux().Protocols(); slices.ContainsFunc(handlers, isOurs) {
		t.Errorf("handlers after Close = %v, want no frostfed handlers", handlers)
	}

	alice = libtest.Open(t, cfg)
	libtest.SignAndVerify(t, libtest.KeyAt(t, alice, "first"), key.PublicKey(), "on the same host again")
}

func TestLostDatabaseNeedsARejoinThatSurvivesAFailedOpen(t *testing.T) {
	t.Parallel()
	configs, cards := libtest.InitMembers(t, "alice", "bob")
	cfg := configs[0]
	must.Succeed(t, "CreateFederation", frostfed.CreateFederation(t.Context(), cfg, libtest.ByCards(cards...)))
	m := libtest.Open(t, cfg)
	invitation, err := m.Invite(libtest.Context(t))
	must.Succeed(t, "Invite", err)
	libtest.WantError(t, "Rejoin of a running member", frostfed.Rejoin(cfg, invitation), frostfed.ErrLocked)
	must.Succeed(t, "Close", m.Close())

	must.Succeed(t, "delete the database", os.Remove(filepath.Join(cfg.Dir, "state", "state.db")))
	for range 2 { // the next Open must still fail after a refusal or a Join
		_, err := frostfed.Open(t.Context(), cfg)
		libtest.WantError(t, "Open without the database", err, frostfed.ErrDatabaseLost)
		must.Succeed(t, "Join", frostfed.Join(cfg, invitation))
	}
	must.Succeed(t, "Rejoin", frostfed.Rejoin(cfg, invitation))

	// The member listens only after the new database has been created.
	squatter, err := barehost.New(barehost.Config{Listen: true})
	must.Succeed(t, "start a host", err)
	defer squatter.Close()
	failing := cfg
	failing.Listen = []string{squatter.Addrs()[0].String()}
	if _, err = frostfed.Open(t.Context(), failing); !errno.IsInUse(err) {
		t.Fatalf("Open on a busy port: error = %v, want address in use", err)
	}
	if _, err := os.Stat(filepath.Join(cfg.Dir, "restored.txt")); err != nil {
		t.Errorf("the directory is not marked as restored after the failed Open: %v", err)
	}
	must.Succeed(t, "Close", libtest.Open(t, cfg).Close())
}

func TestSetupErrorsIncludeTheirHint(t *testing.T) {
	_, err := frostfed.Init(frostfed.Config{Dir: t.TempDir() + "/fed", Passphrase: []byte("short")}, "alice")
	if want := "use at least 8"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Init with a short passphrase: %v, want an error with %q", err, want)
	}
}

func TestRelativePathsSurviveChdir(t *testing.T) {
	level.Need(t, level.CI)
	t.Chdir(t.TempDir())
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		cfg.Dir = name
		cfg.RecoveryCopy = name + ".json"
	}))

	t.Chdir(t.TempDir())
	c.EnsureKey("orders")
	c.Stop("member1") // waits for the files

	if files, err := os.ReadDir("."); err != nil || len(files) > 0 {
		t.Errorf("files in the new working directory = %v, %v; want none", files, err)
	}
}

func TestFederationOfALaterReleaseGivesErrVersion(t *testing.T) {
	t.Parallel()
	configs, cards := libtest.InitMembers(t, "alice", "bob")
	must.Succeed(t, "CreateFederation", frostfed.CreateFederation(t.Context(), configs[0], libtest.ByCards(cards...)))
	text, err := os.ReadFile(filepath.Join(configs[0].Dir, "charter.toml"))
	must.Succeed(t, "read the charter", err)

	withFunds := configs[1]
	withFunds.Funds = funds.New(funds.Config{})
	unknown := frostfed.ByCharter{Text: fmt.Appendf(nil, "%s\n[[module]]\nname = 'future'\nversion = 1\n", text)}
	libtest.WantError(t, "CreateFederation with an unknown module",
		frostfed.CreateFederation(t.Context(), withFunds, unknown), frostfed.ErrVersion)

	later := frostfed.ByCharter{Text: bytes.Replace(text, []byte("version = 1\n"), []byte("version = 999\n"), 1)}
	err = frostfed.CreateFederation(t.Context(), configs[1], later)
	if err == nil {
		_, err = frostfed.Open(t.Context(), configs[1])
	}
	libtest.WantError(t, "a later version of a module", err, frostfed.ErrVersion)
}
