package daemon_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

func TestThePoolsSettingsLeadFromWeightsToAPublicBalance(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	weights := t.TempDir()
	poolNode := httptest.NewServer(http.FileServer(http.Dir(weights)))
	defer poolNode.Close()
	f := config.Default("regtest")
	f.Pool.Source = config.SourceHTTP
	f.Pool.URL = poolNode.URL + "/{block}"
	f.Funds.Pool.Dir = "files"
	f.Pool.Public = kit.FreeAddress(t)
	must.Do(t, f.Validate())

	root := t.TempDir()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()), frostfedtest.WithDir(root),
		frostfedtest.WithFunds(func(name string, cfg *funds.Config) {
			fromFile, err := daemon.FundsConfig(filepath.Join(root, name), f)
			must.Do(t, err)
			cfg.Pool = fromFile.Pool
		}))
	m := c.Member("member1")
	dir := c.Config("member1").Dir
	stop, err := daemon.PublishPool(t.Context(), m, daemon.Options{Dir: dir, File: f}, slog.New(slog.DiscardHandler))
	must.Do(t, err)
	defer stop()

	block := c.MineReward(nil)
	answer := fmt.Appendf(nil, `{"version": 1, "weights": {%q: 1, %q: 4}}`, pooltest.Miner("a"), pooltest.Miner("b"))
	must.Do(t, os.WriteFile(filepath.Join(weights, block.String()), answer, 0o600))
	c.Mine(1) // Members that asked too early retry on the next block.

	status, err := m.Status(t.Context())
	must.Do(t, err)
	kit.Eventually(t, "pool.public shows the miner's balance", func(ctx context.Context) error {
		mirror, err := watchtower.OpenMirror(ctx, "http://"+f.Pool.Public)
		must.Do(t, err)
		report, err := pool.Check(mirror, pool.Query{Federation: status.Federation, Miner: pooltest.Miner("a")})
		if err == nil && report.Provisional != 1_000_000_000 {
			return fmt.Errorf("the balance is %v, want 10 BTC", report.Provisional)
		}
		return err
	})
}

func TestUnusableSettingsOfThePoolAreNamed(t *testing.T) {
	mistakes := map[string]func(*config.Pool){
		`pool.source: unknown value "p2poolv2"`:  func(p *config.Pool) { p.Source = "p2poolv2" },
		`pool.source: unknown value "hydrapool"`: func(p *config.Pool) { p.Source = "hydrapool" },
		`pool.url and pool.source = "http"`:      func(p *config.Pool) { p.URL = "http://127.0.0.1/{block}" },

		"URL that contains {block}": func(p *config.Pool) { p.Source, p.URL = config.SourceHTTP, "http://a" },
	}
	for want, change := range mistakes {
		f := config.Default("regtest")
		change(&f.Pool)
		err := f.Validate()
		if err == nil {
			_, err = daemon.FundsConfig(t.TempDir(), f)
		}

		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want %q", err, want)
			continue
		}
		if hint.Of(hint.Split(err)[0]) == "" {
			t.Errorf("the error %q has no hint", err)
		}
	}
}
