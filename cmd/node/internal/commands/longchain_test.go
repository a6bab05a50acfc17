package commands

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A watchedChain calls onHeader before it returns each header.
type watchedChain struct {
	*chaintest.LongChain
	onHeader func()
}

func (c watchedChain) Header(ctx context.Context, hash chainhash.Hash) (wire.BlockHeader, error) {
	c.onHeader()
	return c.LongChain.Header(ctx, hash)
}

func TestCreateOnALongChain(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	const tip = 4100
	long := chaintest.NewLongChain(tip)
	alice := newFreshNode(t, "--listen 127.0.0.1:9470 --lan --chain-cookie-file "+writeInput(t, "user:password"))
	create := "create --name test --cards " + newNode(t, "bob", 9471).cardFile()

	t.Log("Ctrl-C stops it")
	ctx, interrupt := context.WithCancel(t.Context())
	var asked atomic.Int32
	alice.env["FROSTFED_CHAIN_URL"] = chaintest.Serve(t, watchedChain{long, func() {
		if asked.Add(1) == 100 {
			interrupt()
		}
	}})
	env := func(name string) string { return alice.env[name] }
	var output strings.Builder
	code := runInProcess(ctx, strings.Fields(create), env, strings.NewReader(""), &output, &output)
	if code == cli.ExitOK || !strings.Contains(output.String(), "error: interrupted") {
		t.Errorf("exit code %d, want an interruption:\n%s", code, &output)
	}

	t.Log("it shows progress, and reads each header once")
	var served atomic.Int32
	alice.env["FROSTFED_CHAIN_URL"] = chaintest.Serve(t, watchedChain{long, func() { served.Add(1) }})
	alice.run(create).want(t, cli.ExitOK, "verifying block headers: 1 of 4100")
	if got := served.Load(); got > tip+10 { // the client also asks for a header to check its permissions
		t.Errorf("read %d headers of a chain with %d", got, tip)
	}
}

func TestInterruptDoesNotBlameTheBitcoinNode(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	target := must.Get(url.Parse(chaintest.Serve(t, chaintest.NewLongChain(10))))
	node := httputil.NewSingleHostReverseProxy(target)
	alice := newFreshNode(t, "--listen 127.0.0.1:9470 --lan --chain-cookie-file "+writeInput(t, "user:password"))
	create := strings.Fields("create --name test --cards " + newNode(t, "bob", 9471).cardFile())
	env := func(name string) string { return alice.env[name] }

	// Interrupt the first call, then the second, and so on until create needs no more.
	for interruptAt := int32(1); ; interruptAt++ {
		ctx, interrupt := context.WithCancel(t.Context())
		var calls atomic.Int32
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if calls.Add(1) != interruptAt {
				node.ServeHTTP(w, r)
				return
			}
			interrupt()
			panic(http.ErrAbortHandler)
		}))
		alice.env["FROSTFED_CHAIN_URL"] = proxy.URL
		var output strings.Builder

		code := runInProcess(ctx, create, env, strings.NewReader(""), &output, &output)
		proxy.Close()
		interrupt()

		if calls.Load() < interruptAt {
			if code != cli.ExitOK {
				t.Errorf("without an interruption, the exit code is %d:\n%s", code, &output)
			}
			return
		}
		if got, want := output.String(), "frostfed: error: interrupted\n"; got != want {
			t.Errorf("after an interruption during call %d, the output is %q, want %q", interruptAt, got, want)
		}
	}
}

func TestBondExitPreviewUsesTheFeeEstimate(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	vars := newLocalInputs(t)

	o := executeWithEnv(t, vars, "", expandLine("bond exit --dir $MEMBER --to $ADDRESS --chain-url $CHAIN", vars)...)

	o.want(t, cli.ExitOK, "^state +ready", "nothing was sent")
}
