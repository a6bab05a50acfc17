package rpc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var regtestGenesis = chaincfg.RegressionNetParams.GenesisHash.String()

// fakeNode answers each method with fixed JSON, which is an error if it starts with "!" and otherwise a result. Methods
// that are not in answers behave like Bitcoin Core on the expected network.
func fakeNode(t *testing.T, answers map[string]string) *Client {
	t.Helper()
	return fakeServer(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		var request struct{ Method string }
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			t.Error(err)
		}
		answer, ok := answers[request.Method]
		switch {
		case ok && strings.HasPrefix(answer, "!"):
			w.WriteHeader(http.StatusInternalServerError)
			fmt.Fprintf(w, `{"result":null,"error":%s,"id":"frostfed"}`, answer[1:])
			return
		case ok:
		case request.Method == "getblockhash":
			answer = `"` + regtestGenesis + `"`
		default:
			answer = `{}`
		}
		fmt.Fprintf(w, `{"result":%s,"error":null,"id":"frostfed"}`, answer)
	})
}

func fakeServer(t *testing.T, cfg Config, handle http.HandlerFunc) *Client {
	t.Helper()
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	cfg.URL, cfg.Params = server.URL, &chaincfg.RegressionNetParams
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() }) // never fails
	return c
}

func TestNewRefuses(t *testing.T) {
	params := &chaincfg.RegressionNetParams
	for name, cfg := range map[string]Config{
		"no address":     {Params: params},
		"no scheme":      {Params: params, URL: "127.0.0.1:8332"},
		"other scheme":   {Params: params, URL: "ftp://127.0.0.1:8332"},
		"credentials":    {Params: params, URL: "http://user:hunter2@127.0.0.1:8332"},
		"no network":     {URL: "http://127.0.0.1:8332"},
		"no certificate": {Params: params, URL: "https://127.0.0.1:8332", CertFile: filepath.Join(t.TempDir(), "none")},
	} {
		if _, err := New(cfg); err == nil {
			t.Errorf("%s: New succeeded, want an error", name)
		} else if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the error contains the password: %v", name, err)
		}
	}
}

func TestReady(t *testing.T) {
	header := `"` + strings.Repeat("00", 80) + `"`
	for _, test := range []struct {
		name    string
		answers map[string]string
		kind    chain.ReadyKind // 0 is ready
	}{
		{"synced", map[string]string{"getblockchaininfo": `{"blocks":5,"headers":5}`}, 0},
		{"validating one block", map[string]string{"getblockchaininfo": `{"blocks":5,"headers":6}`}, 0},
		{"behind", map[string]string{"getblockchaininfo": `{"blocks":5,"headers":7}`}, chain.Syncing},
		{"initial download",
			map[string]string{"getblockchaininfo": `{"blocks":5,"headers":7,"initialblockdownload":true}`},
			chain.Syncing},
		{"restarted on an idle chain",
			map[string]string{"getblockchaininfo": `{"blocks":5,"headers":5,"initialblockdownload":true}`},
			chain.OldTip},
		{"warming up", map[string]string{"getblockhash": `!{"code":-28,"message":"Loading block index..."}`},
			chain.Syncing},
		{"other network", map[string]string{"getblockhash": `"` + strings.Repeat("ab", 32) + `"`}, chain.WrongNetwork},
		{"nonsense", map[string]string{"getblockhash": `17`}, chain.Unreachable},
		{"chain that split off", map[string]string{"getblockheader": `"` + strings.Repeat("00", splitHeaderSize) + `"`},
			chain.OtherRules},
		{"header of another block", map[string]string{"getblockheader": header}, chain.Unreachable},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := fakeNode(t, test.answers)
			if test.answers["getblockheader"] != "" {
				c.cfg.MaxTipAge = time.Hour
			}
			err := c.Ready(t.Context())
			var notReady *chain.NotReadyError
			switch {
			case test.kind == 0 && err != nil:
				t.Errorf("Ready = %v, want nil", err)
			case test.kind != 0 && (!errors.As(err, &notReady) || notReady.Kind != test.kind || notReady.Detail == ""):
				t.Errorf("got %v, want %v", err, test.kind)
			}
		})
	}
}

// TestNodeStuckAtTheSplitIsNotReady checks that Ready recognizes a node that enforces BIP 110. Its chain ends a few
// blocks after the split, and after a restart it reports an initial block download.
func TestNodeStuckAtTheSplitIsNotReady(t *testing.T) {
	kinds := map[int]chain.ReadyKind{
		961_630: chain.OldTip,
		961_631: chain.OtherRules,
		961_639: chain.OtherRules,
		961_640: chain.OldTip,
	}

	for height, kind := range kinds {
		c := fakeNode(t, map[string]string{
			"getblockchaininfo": fmt.Sprintf(`{"blocks":%d,"headers":%[1]d,"initialblockdownload":true}`, height),
		})
		c.cfg.Params = &chaincfg.MainNetParams
		c.node = &identity{}

		var notReady *chain.NotReadyError
		if err := c.Ready(t.Context()); !errors.As(err, &notReady) || notReady.Kind != kind {
			t.Errorf("at block %d: %v, want %v", height, err, kind)
		}
	}
}

func TestBlockThatIsNotDownloadedYetIsExplained(t *testing.T) {
	c := fakeNode(t, map[string]string{
		"getblock": `!{"code":-1,"message":"Block not available (not fully downloaded)"}`,
	})

	_, err := c.Block(t.Context(), [32]byte{1})

	if !errors.Is(err, chain.ErrUnavailable) || !strings.Contains(err.Error(), "background sync") {
		t.Errorf("got %v, want ErrUnavailable with advice about the background sync", err)
	}
}

func TestTipAge(t *testing.T) {
	genesis := chaincfg.RegressionNetParams.GenesisBlock.Header
	var raw strings.Builder
	if err := genesis.Serialize(hexWriter{&raw}); err != nil {
		t.Fatal(err)
	}
	c := fakeNode(t, map[string]string{
		"getblockchaininfo": `{"blocks":0,"headers":0,"bestblockhash":"` + regtestGenesis + `"}`,
		"getblockheader":    `"` + raw.String() + `"`,
	})
	c.cfg.MaxTipAge = 2 * time.Hour
	for age, ready := range map[time.Duration]bool{time.Hour: true, 3 * time.Hour: false} {
		c.cfg.Now = func() time.Time { return genesis.Timestamp.Add(age) }
		err := c.Ready(t.Context())
		var notReady *chain.NotReadyError
		if ready != (err == nil) || (!ready && (!errors.As(err, &notReady) || notReady.Kind != chain.OldTip)) {
			t.Errorf("Ready with a tip that is %v old = %v, want an old tip only above MaxTipAge", age, err)
		}
	}

	c.cfg.MaxTipAge = -1
	c.cfg.Now = time.Now
	if err := c.Ready(t.Context()); err != nil {
		t.Errorf("Ready with a negative MaxTipAge = %v, want nil", err)
	}
}

func TestDefaultMaxTipAge(t *testing.T) {
	tests := []struct {
		params      *chaincfg.Params
		given, want time.Duration
	}{
		{params: &chaincfg.MainNetParams, want: 2 * time.Hour},
		{params: &chaincfg.TestNet4Params, want: 2 * time.Hour},
		{params: &chaincfg.SigNetParams, want: 2 * time.Hour},
		{params: &chaincfg.RegressionNetParams},
		{params: &chaincfg.RegressionNetParams, given: time.Hour, want: time.Hour},
		{params: &chaincfg.MainNetParams, given: -1, want: -1},
	}
	for _, test := range tests {
		c := must.Get(New(Config{URL: "http://unused.invalid", Params: test.params, MaxTipAge: test.given}))
		if got := c.cfg.MaxTipAge; got != test.want {
			t.Errorf("MaxTipAge of %v on %s became %v, want %v", test.given, test.params.Name, got, test.want)
		}
	}
}

type hexWriter struct{ w io.Writer }

func (h hexWriter) Write(b []byte) (int, error) {
	_, err := fmt.Fprintf(h.w, "%x", b)
	return len(b), err
}

// TestBadServers checks that a call to a misbehaving server returns quickly with chain.ErrUnavailable.
func TestBadServers(t *testing.T) {
	for name, handle := range map[string]http.HandlerFunc{
		"hangs": func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // the server detects a disconnect only after reading the body
			<-r.Context().Done()
		},
		"unauthorized": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) },
		"busy":         func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"redirects": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		},
		"empty":      func(http.ResponseWriter, *http.Request) {},
		"a web page": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") },
		"no result":  func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") },
		"null":       func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"result":null}`) },
		"endless": func(w http.ResponseWriter, _ *http.Request) {
			for {
				if _, err := w.Write(make([]byte, 1<<16)); err != nil {
					return
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := fakeServer(t, Config{Timeout: 2 * time.Second}, handle)
			if name == "hangs" {
				c.cfg.Timeout = 50 * time.Millisecond
			}
			if _, err := c.Tip(context.Background()); !errors.Is(err, chain.ErrUnavailable) {
				t.Errorf("Tip = %v, want ErrUnavailable", err)
			}
		})
	}
}

// TestBusyNode checks that a call is retried if the node is too busy to accept it.
func TestBusyNode(t *testing.T) {
	var methods []string
	c := fakeServer(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		var call struct{ Method string }
		if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
			t.Error(err)
		}
		methods = append(methods, call.Method)
		switch {
		case len(methods) <= 2:
			http.Error(w, "Work queue depth exceeded", http.StatusServiceUnavailable)
		case call.Method == "getnetworkinfo":
			fmt.Fprint(w, `{"result":{}}`)
		default:
			fmt.Fprintf(w, `{"result":%q}`, regtestGenesis)
		}
	})
	if _, err := c.BlockHashAt(t.Context(), 0); err != nil {
		t.Errorf("BlockHashAt = %v after the calls %v, want nil", err, methods)
	}
}

// TestOtherNodeComesBack checks that the node's network is verified again after a failure.
func TestOtherNodeComesBack(t *testing.T) {
	genesis := regtestGenesis
	up := true
	c := fakeServer(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		if !up {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, `{"result":%q}`, genesis)
	})
	ask := func() error {
		_, err := c.BlockHashAt(t.Context(), 1)
		return err
	}
	// Set the node's identity directly, because this fake returns only hashes and getnetworkinfo needs an object.
	c.node = &identity{}
	must.Do(t, ask())

	up = false
	if err := ask(); !errors.Is(err, chain.ErrUnavailable) {
		t.Fatalf("call while the node is down = %v, want ErrUnavailable", err)
	}

	up = true
	genesis = strings.Repeat("ab", 32)
	var notReady *chain.NotReadyError
	if err := ask(); !errors.As(err, &notReady) || notReady.Kind != chain.WrongNetwork {
		t.Errorf("call after the node changed its network = %v, want WrongNetwork", err)
	}
}

func TestCredentials(t *testing.T) {
	path := filepath.Join(t.TempDir(), ".cookie")
	var user, password string
	c := fakeServer(t, Config{CookieFile: path}, func(w http.ResponseWriter, r *http.Request) {
		user, password, _ = r.BasicAuth()
		fmt.Fprintf(w, `{"result":%q}`, regtestGenesis)
	})
	c.node = &identity{}
	if _, err := c.BlockHashAt(t.Context(), 0); !errors.Is(err, chain.ErrUnavailable) {
		t.Errorf("call without a cookie file = %v, want ErrUnavailable", err)
	}

	for _, secret := range []string{"one", "two"} { // Core restarted
		must.Do(t, os.WriteFile(path, []byte("__cookie__:"+secret+"\n"), 0o600))
		c.node = &identity{}
		must.Get(c.BlockHashAt(t.Context(), 0))
		if user != "__cookie__" || password != secret {
			t.Errorf("sent %s:%s, want %s", user, password, secret)
		}
	}

	if err := os.WriteFile(path, []byte("\ufeffthree\r\n"), 0o600); err != nil { // as a Windows editor writes it
		t.Fatal(err)
	}
	if got, err := readSecret(path); err != nil || got != "three" {
		t.Errorf("readSecret with a byte order mark = %q, %v; want three", got, err)
	}
}

func TestSatoshis(t *testing.T) {
	for in, want := range map[string]int64{
		"0": 0, "50": 5_000_000_000, "0.00000001": 1, "1e-08": 1, "5.46e-06": 546,
		"20999999.99999999": 2_099_999_999_999_999, "0.1": 10_000_000, "12.34567891": 1_234_567_891,
	} {
		if got, err := satoshis(json.Number(in)); err != nil || got != want {
			t.Errorf("%s BTC = %d, %v, want %d", in, got, err, want)
		}
	}
	for _, in := range []string{"-1", "21000000.1", "1e999", "", "x", "NaN"} {
		if got, err := satoshis(json.Number(in)); err == nil {
			t.Errorf("satoshis(%q) = %d, want an error", in, got)
		}
	}
}

func TestFeeRate(t *testing.T) {
	c := fakeNode(t, map[string]string{"estimatesmartfee": `{"feerate":0.00012345,"blocks":6}`})
	if got, err := c.FeeRate(t.Context(), 6); err != nil || got != 3087 { // 12345/4, rounded up
		t.Errorf("fee rate %d, %v, want 3087 sat/kWU", got, err)
	}
	c = fakeNode(t, map[string]string{"estimatesmartfee": `{"errors":["Insufficient data"],"blocks":0}`})
	if _, err := c.FeeRate(t.Context(), 6); !errors.Is(err, chain.ErrNotFound) {
		t.Errorf("FeeRate without an estimate = %v, want ErrNotFound", err)
	}
	// The keys are relay fee rates in BTC per 1000 vB.
	for relay, want := range map[string]bitcoin.SatPerKWU{"0.000001": 0, "0.00001": 0, "0.0001": 2500} {
		c = fakeNode(t, map[string]string{
			"estimatesmartfee": `{"blocks":0}`,
			"getmempoolinfo":   `{"mempoolminfee":` + relay + `,"minrelaytxfee":` + relay + `}`,
		})
		if got, err := c.FeeRate(t.Context(), 6); got != want || errors.Is(err, chain.ErrNotFound) != (want == 0) {
			t.Errorf("no estimate and a relay fee rate of %s: got %d, %v; want %d sat/kWU", relay, got, err, want)
		}
	}
}

// The responses follow the source of Bitcoin Core 31.1 and 32.0rc4.
func TestFeeRateIgnoresTheMempoolEstimator(t *testing.T) {
	const (
		byDefault  = `[6]`
		fromBlocks = `[6,"economical",{"fee_rate_estimator":"block_policy"}]`
	)
	tests := map[string]map[string]string{ // results by parameters
		"Core 31":                     {byDefault: `{"feerate":0.0002,"blocks":6}`},
		"Core 32 with a full mempool": {byDefault: `{"feerate":0.0002,"estimator":"block_policy","blocks":6}`},
		"Core 32 after a block": {
			byDefault:  `{"feerate":0.00001,"estimator":"mempool_policy","blocks":2}`,
			fromBlocks: `{"feerate":0.0002,"blocks":6}`,
		},
	}
	for name, results := range tests {
		c := fakeServer(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
			var request struct{ Params json.RawMessage }
			if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
				t.Error(err)
			}
			result, ok := results[string(request.Params)]
			if !ok {
				t.Errorf("%s: unexpected parameters %s", name, request.Params)
			}
			fmt.Fprintf(w, `{"result":%s}`, result)
		})
		c.node = &identity{hasSmartFee: true}

		if got, err := c.FeeRate(t.Context(), 6); err != nil || got != 5000 {
			t.Errorf("%s: FeeRate = %d, %v; want 5000 sat/kWU", name, got, err)
		}
	}
}

func TestFeeRateDiscardsTheMempoolsEstimateIfBlocksGiveNone(t *testing.T) {
	c := fakeServer(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			Method string
			Params []any
		}
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			t.Error(err)
		}
		switch {
		case request.Method == "getmempoolinfo":
			fmt.Fprint(w, `{"result":{"mempoolminfee":0.00001}}`)
		case len(request.Params) == 1:
			fmt.Fprint(w, `{"result":{"feerate":0.00002,"estimator":"mempool_policy","blocks":2}}`)
		default:
			fmt.Fprint(w, `{"result":{"errors":["Insufficient data or no feerate found"],"blocks":0}}`)
		}
	})
	c.node = &identity{hasSmartFee: true}

	if got, err := c.FeeRate(t.Context(), 6); !errors.Is(err, chain.ErrNotFound) {
		t.Errorf("FeeRate = %v, %v; want ErrNotFound", got, err)
	}
}

// FuzzAnswers feeds the same response to every method. None of them may panic, or return a block or header other than
// the requested one.
func FuzzAnswers(f *testing.F) {
	seeds := []string{
		`null`, `""`, `"00"`, `[]`, `[{}]`, `[{"allowed":false,"reject-reason":"dust"}]`, `{"blocks":-1}`,
		`{"bestblock":"` + regtestGenesis + `","confirmations":1,"value":1e-8,"scriptPubKey":{"hex":"51"}}`,
		`"` + regtestGenesis + `"`, `"` + strings.Repeat("00", 80) + `"`, `{"feerate":1e400}`,
		`[{"id":1,"result":"00"},{"id":0,"result":"01"}]`, `[{"id":2}]`, `[{"id":-1}]`,
	}

	for _, seed := range seeds {
		f.Add([]byte(seed))
	}

	f.Fuzz(func(t *testing.T, answer []byte) {
		c := must.Get(New(Config{URL: "http://unused.invalid", Params: &chaincfg.RegressionNetParams}))
		c.http.Transport = answerAlways(answer)
		c.node = &identity{hasSmartFee: true}
		ctx := t.Context()
		id := chainhash.Hash{1}
		tx := wire.NewMsgTx(2)

		if h, err := c.Header(ctx, id); err == nil {
			t.Errorf("accepted header %v", h)
		}

		c.node = &identity{hasSmartFee: true} // a malformed answer makes the client discard the identity
		_ = decodeBatch(answer, 2, func(int) any { return new(hexBytes) })
		if b, err := c.Block(ctx, id); err == nil {
			t.Errorf("accepted block %v", b)
		}

		c.node = &identity{hasSmartFee: true}
		if out, err := c.Output(ctx, wire.OutPoint{}); err == nil && (out.Confirmations < 1 || out.Value < 0) {
			t.Errorf("accepted output %+v", out)
		}

		c.node = &identity{hasSmartFee: true}
		if tip, err := c.Tip(ctx); err == nil && tip.Height < 0 {
			t.Errorf("accepted tip %v", tip)
		}

		for _, err := range []error{c.Ready(ctx), c.Submit(ctx, tx), c.Test(ctx, tx)} {
			var rejected *chain.RejectedError
			var notReady *chain.NotReadyError
			if err != nil && !errors.Is(err, chain.ErrUnavailable) && !errors.As(err, &rejected) &&
				!errors.As(err, &notReady) {
				t.Errorf("error %v, want one of the documented errors", err)
			}
		}
	})
}

// answerAlways is a transport that returns the same result for every request.
type answerAlways []byte

func (a answerAlways) RoundTrip(r *http.Request) (*http.Response, error) {
	body := `{"result":` + string(a) + `}`
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body)), Request: r}, nil
}
