package library

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// withSetup returns s with Config.Setup in place of a call to CreateFederation or Join.
func (s startup) withSetup() startup {
	s.cfg.Setup = s.how
	if s.how == nil {
		s.cfg.Setup = s.invitation
	}
	return s
}

// unusedCodes returns setup methods that fail the test if they show or confirm a code.
func unusedCodes(t *testing.T) []frostfed.SetupMethod {
	show := func(string) { t.Fatal("Open started a setup session") }
	confirm := func(context.Context, frostfed.Summary) (bool, error) { return false, errors.New("unexpected session") }
	return []frostfed.SetupMethod{
		frostfed.ByNewCode{Name: "test", Founders: 2, Show: show, Confirm: confirm},
		frostfed.ByCode{Code: "already used", Confirm: confirm},
	}
}

func TestSetupNeverReplacesTheFederation(t *testing.T) {
	t.Parallel()
	strangers := newStartups(t)
	for _, s := range newStartups(t) {
		s = s.withSetup()
		mistyped := s
		mistyped.cfg.Passphrase = []byte("a wrong guess")
		mistyped.wantUnchanged(t, s.name+"'s first Open with a typo", startup.open, frostfed.ErrPassphrase)

		must.Succeed(t, s.name+"'s first Open", s.open())
		charter := readTree(t, s.path("charter.toml"))

		for _, how := range append(unusedCodes(t), s.cfg.Setup, nil) {
			s.cfg.Setup = how
			must.Succeed(t, fmt.Sprintf("reopen %s with %T", s.name, how), s.open())
		}
		for _, stranger := range strangers {
			s.cfg.Setup = stranger.withSetup().cfg.Setup
			action := fmt.Sprintf("open %s with another federation's %T", s.name, s.cfg.Setup)
			s.wantUnchanged(t, action, startup.open, frostfed.ErrAlreadyInFederation)
		}
		if !maps.Equal(charter, readTree(t, s.path("charter.toml"))) {
			t.Errorf("%s's charter changed", s.name)
		}
	}
}

func TestSetupNeverHidesALoss(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	losses := []struct {
		name       string
		lost       string // relative to the data directory
		isRestored bool
		want       error // nil for an error that has no name
	}{
		{name: "everything", lost: ".", want: frostfed.ErrNotInitialized},
		{name: "seed", lost: "keys", want: frostfed.ErrNotInitialized},
		{name: "charter", lost: "charter.toml"},
		{name: "database", lost: "state", want: frostfed.ErrDatabaseLost},
		{name: "everything but a backup", lost: ".", isRestored: true, want: frostfed.ErrDatabaseLost},
	}
	for _, loss := range losses {
		t.Run(loss.name, func(t *testing.T) {
			nodes := newStartups(t)
			methods := append(unusedCodes(t), nodes[0].how, nodes[1].how, nodes[2].invitation)

			for _, s := range nodes {
				backup := filepath.Join(t.TempDir(), "backup")
				must.Do(t, s.withSetup().open())
				must.Do(t, frostfed.Backup(s.cfg, backup))
				must.Do(t, os.RemoveAll(s.path(loss.lost)))
				must.Do(t, os.MkdirAll(s.cfg.Dir, 0o700)) // like an empty volume
				if loss.isRestored {
					must.Do(t, frostfed.Restore(s.cfg, backup))
				}

				before := readTree(t, s.cfg.Dir)
				for _, how := range methods {
					s.cfg.Setup = how
					err := s.open()
					if err == nil || (loss.want != nil && !errors.Is(err, loss.want)) {
						t.Errorf("open %s with %T = %v, want a failure (%v)", s.name, how, err, loss.want)
					}
				}
				if !maps.Equal(before, readTree(t, s.cfg.Dir)) {
					t.Errorf("Open modified %s's data directory", s.name)
				}
			}
		})
	}
}

func TestSetupKeepsTheInvitationThatRejoinStored(t *testing.T) {
	t.Parallel()
	nodes := newStartups(t)
	alice, dave := nodes[0].withSetup(), nodes[2].withSetup()
	fresh := must.Get(libtest.Open(t, alice.cfg).Invite(libtest.Context(t)))
	must.Do(t, dave.open())
	must.Do(t, os.RemoveAll(dave.path("state")))

	must.Succeed(t, "Rejoin", frostfed.Rejoin(dave.cfg, fresh))
	must.Succeed(t, "Open with the first invitation", dave.open())

	stored := strings.TrimSpace(string(must.Get(os.ReadFile(dave.path("invitation.txt")))))
	if stored != string(fresh) || fresh == dave.invitation {
		t.Errorf("stored invitation = %s, want %s instead of %s", stored, fresh, dave.invitation)
	}
}

func TestOpenCreatesAFederationWithASetupCode(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	configs := []frostfed.Config{libtest.NewConfig(t), libtest.NewConfig(t)}
	_, port, _ := strings.Cut(kit.FreeAddress(t), ":")
	configs[0].Listen = []string{"/ip4/127.0.0.1/tcp/" + port} // the session and then the member use the same port
	must.Get(frostfed.Init(configs[0], "alice"))
	must.Get(frostfed.Init(configs[1], "bob"))
	ctx := libtest.Context(t)

	openBoth := func(bobConfirms bool) ([]*frostfed.Member, []error) {
		members := make([]*frostfed.Member, 2)
		codes := make(chan string, 1)
		errs := libtest.Together(2, func(i int) (err error) {
			cfg := configs[i]
			confirm := func(context.Context, frostfed.Summary) (bool, error) { return i == 0 || bobConfirms, nil }
			if i == 0 {
				defer close(codes)
				show := func(code string) { codes <- code }
				cfg.Setup = frostfed.ByNewCode{Name: "test", Founders: 2, Show: show, Confirm: confirm}
			} else {
				cfg.Setup = frostfed.ByCode{Code: <-codes, Confirm: confirm}
			}
			members[i], err = frostfed.Open(ctx, cfg)
			if err == nil {
				t.Cleanup(func() { must.Do(t, members[i].Close()) })
			}
			return err
		})
		return members, errs
	}

	if _, errs := openBoth(false); errs[0] == nil || errs[1] == nil {
		t.Fatalf("Open without bob's confirmation = %v, want two errors", errs)
	}
	members, errs := openBoth(true)
	must.Succeed(t, "Open", errors.Join(errs...))
	for _, m := range members {
		must.Succeed(t, "Ready", m.Ready(ctx))
	}
}

// The charter isn't damaged, so the error must not suggest replacing it.
func TestSetupReportsAnotherReleasesDirectory(t *testing.T) {
	t.Parallel()
	alice := newStartups(t)[0]
	must.Do(t, alice.setUp())
	charter := string(must.Get(os.ReadFile(alice.path("charter.toml"))))
	charter = strings.Replace(charter, "\nversion = ", "\nversion = 9", 1)
	must.Do(t, os.WriteFile(alice.path("charter.toml"), []byte(charter), 0o600))

	got, want := alice.withSetup().open(), alice.open()
	if want == nil || fmt.Sprint(got) != want.Error() {
		t.Errorf("Open with Setup = %v, want %v", got, want)
	}
}
