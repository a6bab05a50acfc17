package commands

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/noanswer"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
)

// newGateway serves upstream through a gateway until the test ends.
func newGateway(t *testing.T, upstream http.Handler) (gateway *noanswer.Gateway, url string) {
	gateway = &noanswer.Gateway{Upstream: upstream}
	server := httptest.NewServer(gateway)
	t.Cleanup(server.Close)
	return gateway, server.URL
}

// newNodeGateway is like newGateway, for a Bitcoin node. The permission probes bypass the gateway to save time, since
// they're the same for every command and package rpc tests them.
func newNodeGateway(t *testing.T, backend chain.Backend) (gateway *noanswer.Gateway, url string) {
	gateway = &noanswer.Gateway{Upstream: chaintest.Handler(backend)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := must.Get(io.ReadAll(r.Body))
		r.Body = io.NopCloser(bytes.NewReader(body))
		if !bytes.Contains(body, []byte(`"params":[""]`)) {
			gateway.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Connection", "close") // like the gateway
		gateway.Upstream.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return gateway, server.URL
}

// wantNoVerdict runs a command that succeeds, and then fails each of its requests to gateway once, in each way. The
// command must either print the same result, or exit as not ready without printing anything that matches blame.
func wantNoVerdict(t *testing.T, gateway *noanswer.Gateway, blame string, args func() []string) {
	t.Helper()
	env := map[string]string{"FROSTFED_DIR": t.TempDir()}
	getenv := func(name string) string { return env[name] }
	age := regexp.MustCompile(`\d+ h \d+ min old`)
	run := func(index int, fault string) outcome {
		gateway.Fail(index, fault)
		var stdout, stderr bytes.Buffer
		code := runInProcess(gateway.Deadline(t.Context()), args(), getenv, strings.NewReader(""), &stdout, &stderr)
		return outcome{code: code, stdout: age.ReplaceAllString(stdout.String(), "AGE"), stderr: stderr.String()}
	}

	want := run(0, "")
	want.want(t, cli.ExitOK)
	requests := gateway.Requests()
	if requests == 0 {
		t.Fatal("the command didn't make any requests")
	}

	verdict := regexp.MustCompile("(?m)" + blame)
	for i := range requests {
		for _, fault := range noanswer.Names() {
			got := run(i, fault)

			isSame := got.code == want.code && got.stdout == want.stdout
			claim := verdict.FindString(got.stdout + got.stderr)
			if !isSame && (got.code != cli.ExitNotReady || claim != "") {
				t.Errorf("%s in request %d: got exit code %d and %q, want no verdict:\n%s%s",
					fault, i, got.code, claim, got.stdout, got.stderr)
			}
		}
	}
}

// newRewardedPool returns a pool that owes Ann its only reward, and a Bitcoin node that has the reward.
func newRewardedPool(t *testing.T) (*pooltest.Federation, *regtest.Chain) {
	f := pooltest.New(t)
	node := must.Get(regtest.Open(t.TempDir()))
	t.Cleanup(func() { must.Do(t, node.Close()) })

	f.Block = must.Get(node.Mine(1, f.Key.Script()))[0]
	f.Height = bitcoin.Height(must.Get(node.Tip(t.Context())).Height)
	coinbase := must.Get(node.Block(t.Context(), f.Block)).Transactions[0]
	u := f.UTXO(map[string]bitcoin.Sat{annTheMiner: bitcoin.Sat(coinbase.TxOut[0].Value)})
	u.OutPoint = wire.OutPoint{Hash: coinbase.TxHash()}
	e := f.Add(u, pool.Provisional)
	e.Height = f.Height
	f.Publish(e)
	return f, node
}

func TestWatchtowerOnceContinuesWhileItMakesProgress(t *testing.T) {
	t.Parallel()
	f, backend := newRewardedPool(t)
	mirror, mirrorURL := newGateway(t, f.Dir)
	_, nodeURL := newNodeGateway(t, backend)
	run := func() outcome {
		return execute(t, "", "", "pool", "watchtower", t.TempDir(), "--once", "--network", "regtest",
			"--chain-url", nodeURL, "--mirror", mirrorURL, "--federation", f.ID.String())
	}

	const index = 5 // the request for the balance table's index, which follows the fallback payout
	mirror.Fail(index, "HTTP 429")
	run().want(t, cli.ExitOK, "429")

	must.Do(t, f.Dir.Remove("fallbacks"))
	run().want(t, cli.ExitNotReady, "404")
}

func TestPoolCommandsDrawNoVerdictFromAFailedCall(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	const (
		anyVerdict = `invalid file|don't rely|forged|rejected|does not relay|never existed|best chain|` +
			`^payout +(no balance|below)|^no fallback +\S*[1-9]\S* BTC of the miner's balances$|not have copied`
		nodeAdvice   = `|--chain flags`
		mirrorAdvice = `|another mirror`
	)
	tests := []struct {
		command   string // NODE and DIR are replaced
		failsNode bool
		blame     string
	}{
		{command: "pool address", blame: anyVerdict},
		{command: "verify balance " + annTheMiner, blame: anyVerdict},
		{command: "verify balance " + annTheMiner + " --chain-url NODE", blame: anyVerdict + nodeAdvice},
		{command: "verify balance " + annTheMiner + " --chain-url NODE", blame: anyVerdict + mirrorAdvice,
			failsNode: true},
		{command: "pool watchtower DIR --once --network regtest --chain-url NODE", blame: anyVerdict},
		{command: "pool watchtower DIR --once --network regtest --chain-url NODE", blame: anyVerdict, failsNode: true},
	}
	for i, test := range tests {
		t.Run(fmt.Sprint(i, " ", strings.Fields(test.command)[1]), func(t *testing.T) {
			t.Parallel()
			f, backend := newRewardedPool(t)
			mirror, mirrorURL := newGateway(t, f.Dir)
			node, nodeURL := newNodeGateway(t, backend)
			failing := mirror
			if test.failsNode {
				failing = node
			}

			dir := t.TempDir()
			wantNoVerdict(t, failing, test.blame, func() []string {
				if !test.failsNode {
					dir = t.TempDir() // so that the watchtower downloads every file again
				}
				command := strings.NewReplacer("NODE", nodeURL, "DIR", dir).Replace(test.command)
				return slices.Concat(strings.Fields(command),
					[]string{"--mirror", mirrorURL, "--federation", f.ID.String()})
			})
		})
	}
}
