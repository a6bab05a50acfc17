package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/noanswer"
)

// A flakyNode gives fixed answers over in-memory connections, so that timeouts can use synctest's clock.
type flakyNode struct {
	answers map[string]string // like fakeNode's
	conns   chan net.Conn

	// fault, if set, handles the request with index faultAt.
	fault   http.HandlerFunc
	faultAt int

	mu       sync.Mutex
	requests []string // the method of each request so far
}

func (n *flakyNode) Accept() (net.Conn, error) {
	if conn, ok := <-n.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (n *flakyNode) Addr() net.Addr { return &net.TCPAddr{} }

func (n *flakyNode) Close() error {
	close(n.conns)
	return nil
}

func (n *flakyNode) start(t *testing.T) *Client {
	n.conns = make(chan net.Conn)
	server := &http.Server{Handler: n, ReadHeaderTimeout: DefaultTimeout}
	go func() { _ = server.Serve(n) }() // always fails once it's closed

	c := must.Get(New(Config{URL: "http://node", Params: &chaincfg.RegressionNetParams}))
	c.http = connections{}
	c.dial = func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		n.conns <- theirs
		return ours, nil
	}
	t.Cleanup(func() {
		synctest.Wait()
		must.Do(t, errors.Join(c.Close(), server.Close()))
	})
	return c
}

func (n *flakyNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body := must.Get(io.ReadAll(r.Body))
	isBatch := bytes.HasPrefix(body, []byte("["))
	if !isBatch {
		body = fmt.Appendf(nil, "[%s]", body)
	}
	var calls []request
	_ = json.Unmarshal(body, &calls) // the client sends valid JSON
	method := calls[0].Method

	n.mu.Lock()
	isFaulty := n.fault != nil && len(n.requests) == n.faultAt
	n.requests = append(n.requests, method)
	answer := n.answers[method]
	if method == "getblock" && !slices.Contains(n.requests[:len(n.requests)-1], "getblockfrompeer") {
		answer = `!{"code":-1,"message":"Block not available (pruned data)"}`
	}
	if isFaulty && method == "getblockfrompeer" {
		n.requests[n.faultAt] = "lost getblockfrompeer"
	}
	n.mu.Unlock()

	switch {
	case isFaulty:
		n.fault(w, r)
	case strings.HasPrefix(answer, "!"):
		fmt.Fprintf(w, `{"error":%s}`, answer[1:])
	case isBatch:
		fmt.Fprintf(w, `[{"id":0,"result":%s},{"id":1,"result":%[1]s}]`, answer)
	default:
		fmt.Fprintf(w, `{"result":%s}`, answer)
	}
}

func (n *flakyNode) seen() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.requests)
}

// prunedCore returns the answers of a pruned Bitcoin Core node, with the given changes.
func prunedCore(changes ...string) map[string]string {
	var block bytes.Buffer
	_ = chaincfg.RegressionNetParams.GenesisBlock.Serialize(&block) // writes to memory cannot fail
	genesis := `"` + regtestGenesis + `"`

	answers := map[string]string{
		"estimatesmartfee":   `{"feerate":0.0005}`,
		"getblock":           fmt.Sprintf(`"%x"`, block.Bytes()),
		"getblockchaininfo":  `{"pruned":true,"bestblockhash":` + genesis + `}`,
		"getblockfrompeer":   `{}`,
		"getblockhash":       genesis,
		"getblockheader":     fmt.Sprintf(`"%x"`, block.Bytes()[:wire.MaxBlockHeaderPayload]),
		"getmempoolinfo":     `{"mempoolminfee":0.0002}`,
		"getnetworkinfo":     `{"version":300000}`,
		"getpeerinfo":        `[{"id":1,"servicesnames":["NETWORK"]}]`,
		"gettxout":           `{"confirmations":1,"value":1,"bestblock":` + genesis + `}`,
		"sendrawtransaction": genesis,
		"testmempoolaccept":  `[{"allowed":true}]`,
	}
	for change := range slices.Chunk(changes, 2) {
		answers[change[0]] = change[1]
	}
	return answers
}

// TestFailedCallIsNeverAVerdict checks rules chain-5 and wallet-15. It fails each request of each operation once, in
// each way. The operation must either return its usual result, or say that the node is unavailable and return the usual
// result the next time.
func TestFailedCallIsNeverAVerdict(t *testing.T) {
	type operation func(context.Context, *Client) (any, error)
	genesis := *chaincfg.RegressionNetParams.GenesisHash
	submit := func(ctx context.Context, c *Client) (any, error) { return nil, c.Submit(ctx, wire.NewMsgTx(3)) }
	dryRun := func(ctx context.Context, c *Client) (any, error) { return nil, c.Test(ctx, wire.NewMsgTx(3)) }
	output := func(ctx context.Context, c *Client) (any, error) { return c.Output(ctx, wire.OutPoint{}) }
	estimate := func(ctx context.Context, c *Client) (any, error) { return c.FeeRate(ctx, 3) }
	policy := func(ctx context.Context, c *Client) (any, error) { return c.RelayPolicy(ctx, 3) }
	ready := func(ctx context.Context, c *Client) (any, error) { return nil, c.Ready(ctx) }
	const noMethod = `!{"code":-32601,"message":"Method not found"}`
	const denied = `!{"code":-32603,"message":"limited user not authorized for this method"}`

	tests := []struct {
		name    string
		run     operation
		changes []string // to prunedCore
		wantErr string   // part of the usual error
	}{
		{name: "Ready", run: ready},
		{name: "restricted Ready", run: ready, changes: []string{"sendrawtransaction", denied},
			wantErr: "to call sendrawtransaction"},
		{name: "Tip", run: func(ctx context.Context, c *Client) (any, error) { return c.Tip(ctx) }},
		{name: "BlockHashAt", run: func(ctx context.Context, c *Client) (any, error) { return c.BlockHashAt(ctx, 0) }},
		{name: "Header", run: func(ctx context.Context, c *Client) (any, error) { return c.Header(ctx, genesis) }},
		{name: "Headers", run: func(ctx context.Context, c *Client) (any, error) { return c.Headers(ctx, 0, 2) }},
		{name: "Block", run: func(ctx context.Context, c *Client) (any, error) { return c.Block(ctx, genesis) }},
		{name: "Output", run: output},
		{name: "spent Output", run: output, changes: []string{"gettxout", "null"}, wantErr: "not found"},
		{name: "Submit", run: submit},
		{name: "rejected Submit", run: submit, wantErr: "transaction rejected",
			changes: []string{"sendrawtransaction", `!{"code":-26,"message":"dust"}`}},
		{name: "Test", run: dryRun},
		{name: "rejected Test", run: dryRun, wantErr: "transaction rejected",
			changes: []string{"testmempoolaccept", `[{"reject-reason":"dust"}]`}},
		{name: "FeeRate", run: estimate},
		{name: "FeeRate of a new node", run: estimate, changes: []string{"estimatesmartfee", "{}"}},
		{name: "FeeRate with -blocksonly", run: estimate, wantErr: "not found",
			changes: []string{"estimatesmartfee", `!{"code":-32603,"message":"Fee estimation disabled"}`}},
		{name: "RelayPolicy", run: policy},
		{name: "RelayPolicy of btcd", run: policy,
			changes: []string{"getnetworkinfo", noMethod, "estimatefee", "0.0005"}},
		{name: "RelayPolicy of a new btcd", run: policy, changes: []string{"getnetworkinfo", noMethod,
			"estimatefee", `!{"code":-32600,"message":"Invalid request: malformed"}`}},
	}

	covered := make(map[string]bool)
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				healthy := &flakyNode{answers: prunedCore(test.changes...)}
				want, wantErr := test.run(t.Context(), healthy.start(t))
				if (wantErr == nil) != (test.wantErr == "") || !strings.Contains(fmt.Sprint(wantErr), test.wantErr) {
					t.Fatalf("without a fault, error = %v, want %q", wantErr, test.wantErr)
				}

				isProbe := strings.HasSuffix(test.name, "Ready") // Ready only probes most methods.
				for i, method := range healthy.seen() {
					covered[method] = covered[method] || !isProbe
					for name, fault := range noanswer.Faults {
						c := (&flakyNode{answers: healthy.answers, fault: fault, faultAt: i}).start(t)
						got, err := test.run(t.Context(), c)
						if isNoAnswer(err) {
							got, err = test.run(t.Context(), c)
						}
						if !reflect.DeepEqual(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
							t.Errorf("%s in request %d (%s): got %v, %v; want %v, %v",
								name, i, method, got, err, want, wantErr)
						}
					}
				}
			})
		})
	}

	for _, method := range slices.Concat(methods, prunedMethods, []string{"estimatefee"}) {
		if !covered[method] {
			t.Errorf("no operation in the table calls %s", method)
		}
	}
}

// blame matches the errors that draw a conclusion about the node, but also match chain.ErrUnavailable.
var blame = regexp.MustCompile(`prune=0|restricted|denying access`)

// isNoAnswer reports whether err says that the node is unavailable, and nothing else.
func isNoAnswer(err error) bool {
	isVerdict := errors.Is(err, chain.ErrNotFound) || errors.Is(err, chain.ErrUnsupported) ||
		errors.As(err, new(*chain.RejectedError))
	return errors.Is(err, chain.ErrUnavailable) && !isVerdict && !blame.MatchString(err.Error())
}

// After most failures, the client checks the node's network and permissions again. That takes a dozen requests, which
// would keep a rate limit exhausted.
func TestRateLimitCausesNoExtraRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		healthy := &flakyNode{answers: prunedCore()}
		must.Do(t, healthy.start(t).Ready(t.Context()))
		setup := len(healthy.seen())

		node := &flakyNode{answers: prunedCore(), fault: noanswer.Faults["HTTP 429"], faultAt: setup}
		c := node.start(t)
		must.Do(t, c.Ready(t.Context()))
		if err := c.Submit(t.Context(), wire.NewMsgTx(3)); !isNoAnswer(err) {
			t.Errorf("Submit = %v, want no answer", err)
		}
		must.Do(t, c.Ready(t.Context()))

		want := []string{"sendrawtransaction", "getblockchaininfo"}
		if got := node.seen()[setup:]; !slices.Equal(got, want) {
			t.Errorf("requests = %v, want %v", got, want)
		}
	})
}

func TestOnlyTheNodesOwnErrorShowsThatAMethodIsAllowed(t *testing.T) {
	tests := []struct {
		method  string
		code    int
		message string
		want    bool
	}{
		{"sendrawtransaction", -22, "TX decode failed", true},
		{"gettxout", -32602, "wrong number of params", true},
		{"estimatesmartfee", -32601, "Method not found", true},
		{"sendrawtransaction", -32601, "Method not found", false},
		{"sendrawtransaction", -32000, "upstream failed", false},

		// A gateway forwards the node's message with a code of its own.
		{"sendrawtransaction", -32000, "TX decode failed", true},
		{"gettxout", -32000, "gettxout \"txid\" n ( include_mempool )\n\nReturns details\n\nExamples:\n", true},
		{"gettxout", -32000, "gettxout timed out", false},
	}
	for _, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			answer := fmt.Sprintf(`!{"code":%d,"message":%q}`, test.code, test.message)
			c := (&flakyNode{answers: prunedCore(test.method, answer)}).start(t)

			if err := c.Ready(t.Context()); (err == nil) != test.want {
				t.Errorf("%s returns %s: Ready = %v, want ready: %t", test.method, answer, err, test.want)
			}
		})
	}
}
