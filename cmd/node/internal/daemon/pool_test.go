package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/server/httpd"
	"github.com/frostfed/frostfed/internal/server/httpd/httpdtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// removeMember1 votes member1 out, but keeps it running.
func removeMember1(t *testing.T, c *frostfedtest.Cluster) {
	t.Helper()
	c.Each(func(ctx context.Context, m *frostfed.Member) error { return m.Remove(ctx, 1, "member1") })
	isDeparted := func(s frostfed.Status) bool { return s.Role == frostfed.RoleDeparted }
	must.Get(c.Member("member1").Await(t.Context(), isDeparted))
}

// servePool serves member1's pool.public, and returns a function that waits until the response for a path contains all
// of the given texts.
func servePool(t *testing.T, c *frostfedtest.Cluster) func(path string, texts ...string) {
	t.Helper()
	options := Options{Dir: c.Config("member1").Dir, File: config.Default("regtest")}
	options.File.Pool.Public = "127.0.0.1:0"
	var log bytes.Buffer
	stop := must.Get(PublishPool(t.Context(), c.Member("member1"), options, slog.New(slog.NewTextHandler(&log, nil))))
	t.Cleanup(stop)
	url := regexp.MustCompile(`http://[0-9.:]+`).FindString(log.String())

	return func(path string, texts ...string) {
		t.Helper()
		kit.Eventually(t, fmt.Sprintf("%s contains %q", path, texts), func(ctx context.Context) error {
			request := must.Get(http.NewRequestWithContext(ctx, http.MethodGet, url+path, nil))
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			body := string(must.Get(io.ReadAll(response.Body)))
			if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(body, text) }) {
				return errors.New(body)
			}
			return nil
		})
	}
}

// A miner's activity is listed newest first, so its first item tells whether the only reward has been paid.
const (
	creditIsNewest = `"activity":[{"kind":"credit"`
	paydayIsNewest = `"activity":[{"kind":"payday"`
)

func TestPublicHistorySurvivesReorgsAndLoss(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	ann := "/history/" + pooltest.Miner("ann")
	await := servePool(t, c)
	await("/", "<html")

	c.MineReward(map[string]uint64{pooltest.Miner("ann"): 1})
	c.Mine(99)
	c.AwaitBroadcast()
	await(ann, `"inFlightSat":"5000000000"`, creditIsNewest)
	c.Mine(1)
	batch := c.AwaitBroadcast()[0]
	block := c.Mine(1)[0]
	paid := fmt.Sprintf(`"txid":"%v","amountSat":"%d"`, batch.TxHash(), batch.TxOut[0].Value)
	await(ann, `"inFlightSat":"0"`, paydayIsNewest, paid)

	// A reorg removes the payment while the member is stopped.
	c.Stop("member1")
	must.Do(t, c.Regtest().Invalidate(block))
	for range 2 {
		must.Get(c.Regtest().MineTxs(batch.TxOut[0].PkScript))
	}
	c.Start("member1")
	await = servePool(t, c)
	await(ann, `"status":"ok"`, creditIsNewest)

	// Once the payment is final, only the Bitcoin node has its transaction.
	c.AwaitBroadcast()
	c.Mine(101)
	c.Stop("member1")
	must.Do(t, os.RemoveAll(filepath.Join(c.Config("member1").Dir, "history")))
	c.Start("member1")
	servePool(t, c)(ann, `"startHeight":0`, `"inFlightSat":"0"`, paydayIsNewest, paid)
}

func TestPublicHistoryIsDatedUntilItsMemberLeaves(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	ann := "/history/" + pooltest.Miner("ann")
	await := servePool(t, c)

	// The date advances even if a block has nothing to do with the pool.
	api := c.Server("member1").Client()
	for range 2 {
		c.Mine(1)
		height := must.Get(api.GetBalance(t.Context(), new(pb.GetBalanceRequest))).Height
		await(ann, fmt.Sprintf(`"height":%d,"time":1`, height), `"freshness":"current"`)
	}

	removeMember1(t, c)
	await(ann, `{"status":"no_history"}`)
	_, err := api.GetMiner(t.Context(), &pb.GetMinerRequest{Name: "miners/" + pooltest.Miner("ann")})
	if got := client.ErrorInfo(err).GetReason(); got != pb.ErrorInfo_REASON_NOT_MEMBER {
		t.Errorf("GetMiner = %v, want REASON_NOT_MEMBER", err)
	}
}

func TestHungHistoryDoesNotBlockPaydaysOrShutdown(t *testing.T) {
	t.Parallel()
	drive := kit.HungDrive(t)
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	c.Stop("member1")
	must.Do(t, os.Symlink(drive, filepath.Join(c.Config("member1").Dir, "history")))
	c.Start("member1")

	c.MineReward(map[string]uint64{pooltest.Miner("ann"): 1})
	c.Mine(99)
	for range 2 {
		c.AwaitBroadcast()
		c.Mine(1)
	}
	servePool(t, c)("/history/"+pooltest.Miner("ann"), `"inFlightSat":"0"`, paydayIsNewest)

	c.Stop("member1") // HungDrive fails the test if this blocks.
}

func TestPublicHistoryIsPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lookups, cost = 200, 50 * time.Millisecond
		history := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			time.Sleep(cost) //nolint:forbidigo // virtual time
		})
		server := httpd.Server{Handler: publicSite(watchtower.Dir(t.TempDir()), history)}
		listener := httpdtest.Start(t, server.Serve)

		start := time.Now()
		for range lookups {
			conn := listener.Dial(httpdtest.Address(0))
			must.Get(io.WriteString(conn, "GET /history/ann HTTP/1.0\r\n\r\n"))
			must.Get(io.ReadAll(conn))
		}
		if got, want := time.Since(start), httpd.AllDivisor*lookups*cost; got < want {
			t.Errorf("one client's lookups took %v, want at least %v", got, want)
		}
	})
}
