package commands

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/funds/pool/poolnode"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The recorded block 21 pays another federation, so a new block replaces it in the log.
func TestRecordingOfCkpoolLeadsToAConfirmedPayday(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	logs := t.TempDir()
	listen := kit.FreeAddress(t)
	source, err := poolnode.HTTP("http://" + listen + "/weights/{block}")
	must.Do(t, err)
	c := newCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()),
		frostfedtest.WithFunds(func(_ string, cfg *funds.Config) { cfg.Pool.Shares = source }))

	const recordedBlock = "00000076b661c4f7b4f3749410f5dd1a8854a17a27b860fa4dea46aacff0693e"
	newBlock := c.MineReward(nil).String()
	edit := strings.NewReplacer(recordedBlock, newBlock)
	tip, err := c.Regtest().Tip(t.Context())
	must.Do(t, err)
	dir := filepath.Join(logs, fmt.Sprintf("%08x", tip.Height))
	must.Do(t, os.CopyFS(dir, os.DirFS("../sharelog/testdata/sharelog/00000015")))
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	must.Do(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must.Do(t, err)
		must.Do(t, os.WriteFile(file, []byte(edit.Replace(string(text))), 0o600))
	}

	cookie := filepath.Join(t.TempDir(), "cookie")
	must.Do(t, os.WriteFile(cookie, []byte("user:password"), 0o600))
	args := []string{
		"pool", "track-shares", logs, t.TempDir(), "--window", "0.1", "--network", "regtest", "--listen", listen,
		"--maxdiff", "0.002", "--chain-url", chaintest.Serve(t, c.Regtest()), "--chain-cookie-file", cookie,
	}
	ctx, stop := context.WithCancel(t.Context())
	var log strings.Builder
	done := make(chan int)
	go func() { done <- runInProcess(ctx, args, noEnv, nil, &log, &log) }()
	defer func() {
		stop()
		if code := <-done; code != cli.ExitOK || t.Failed() {
			t.Errorf("the share tracker exited with code %d:\n%s", code, &log)
		}
	}()

	kit.Eventually(t, "the share tracker answers", func(ctx context.Context) error {
		_, err := source(ctx, tip.Hash)
		return err
	})
	must.Do(t, source.Probe(ctx))
	c.Mine(1) // Members that asked too early retry on the next block.
	awaitSuccess(t, c.Config("member1").Dir, " 50.00000000 +provisional ", "pool", "rewards")

	c.Mine(150)
	c.AwaitBroadcast() // the fan-out
	c.Mine(1)
	payment := c.AwaitBroadcast()[0]
	c.Mine(1)

	paid := make(map[string]int64)
	for i := range payment.TxOut {
		out, err := c.Regtest().Output(ctx, wire.OutPoint{Hash: payment.TxHash(), Index: uint32(i)})
		must.Do(t, err)
		address, _ := bitcoin.EncodeAddress(bitcoin.Regtest, out.PkScript) // every miner has an address
		paid[address] = out.Value
	}

	earnings := map[string]int64{ // 50 BTC as 7 : 3 : 5, rounded twice (pool-2)
		"bcrt1qz3gua0up8hwez6jgc9wqnjkrnke7faj4u3z3h6":                     2_333_333_333,
		"bcrt1pvkampmu64lftvnnlwckhgvmdfhsxfdtkxxwsqcej0870pa45kjeqqgcmgy": 1_000_000_000,
		"n16Luau52qhWrnr6KkxX1XggzZfiKoA8JA":                               1_666_666_667,
	}
	for miner, earned := range earnings {
		if fee := earned - paid[miner]; fee <= 0 || fee > 1000 {
			t.Errorf("%s got %d sat, want %d minus a share of the fee", miner, paid[miner], earned)
		}

		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+listen+"/?login="+miner, nil)
		must.Do(t, err)
		response, err := http.DefaultClient.Do(request)
		must.Do(t, err)
		page, err := io.ReadAll(response.Body)
		must.Do(t, err)
		must.Do(t, response.Body.Close())
		if !strings.Contains(string(page), cli.BTC(earned)) {
			t.Errorf("after the payday, the page for %s is missing its reward:\n%s", miner, page)
		}
	}
}
