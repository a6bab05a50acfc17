package watchtower_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
	"github.com/frostfed/frostfed/protocols/membership"
)

var terms = pool.Terms{FallbackDelay: 105, FeeTierDelay: 2, IdleAfter: 1000}

func keysOf(name string) *memberkey.Keys {
	seed := sha256.Sum256([]byte(name))
	return must.Get(memberkey.Derive(seed[:], 0))
}

// poolKey stands in for the federation's threshold key.
var poolKey = keysOf("pool")

func poolScript() []byte {
	public := poolKey.Host.Public()
	return append([]byte{0x51, 32}, public[1:]...)
}

func sign(message [32]byte) [64]byte { return must.Get(poolKey.Host.Sign(message[:], [32]byte{1})) }

// minerScript returns a P2WSH script, which is as large as any script of a miner.
func minerScript(i int) []byte {
	hash := sha256.Sum256(fmt.Append(nil, "miner", i))
	return append([]byte{0, 32}, hash[:]...)
}

// reward returns a UTXO that n miners share evenly.
func reward(outpoint wire.OutPoint, value bitcoin.Sat, n int) pool.UTXO {
	accounts := make([]pool.Account, n)
	for i := range accounts {
		accounts[i] = pool.Account{ID: pool.ScriptAccount(minerScript(i)), Amount: value / bitcoin.Sat(n)}
	}
	return pool.UTXO{OutPoint: outpoint, Value: value, Script: poolScript(), Balances: pool.NewBalanceTable(accounts)}
}

// publish does what a member does with a reward of block 1, and returns the federation's ID and the fallback payout.
func publish(t *testing.T, dir watchtower.Dir, u pool.UTXO) (pool.Hash, *pool.FallbackPayout) {
	t.Helper()
	founders := []*memberkey.Keys{keysOf("alice"), keysOf("bob")}
	var cards []*membership.Card
	for i, keys := range founders {
		random := func() [32]byte { return [32]byte{1} }
		cards = append(cards, must.Get(membership.NewCard(keys, fmt.Sprint("founder", i), 1, nil, random)))
	}
	modules := []membership.ModuleSpec{{Name: "pool", Version: 1}}
	charter := must.Get(membership.NewCharter("pool", "regtest", cards, modules))
	id := pool.Hash(charter.ID())

	keyChain := pool.KeyChain{Charter: charter.Bytes(), First: [32]byte(poolScript()[2:])}
	message := pool.KeyMessage(id, 0, keyChain.First)
	for _, keys := range founders {
		keyChain.Endorsements = append(keyChain.Endorsements, pool.Endorsement{
			Identity:  [32]byte(keys.Identity[32:]),
			Signature: [64]byte(ed25519.Sign(keys.Identity, message[:])),
		})
	}

	fallback := must.Get(pool.NewFallbackPayout(u, terms))
	var signatures [][64]byte
	for _, hash := range fallback.Sighashes() {
		signatures = append(signatures, sign(hash))
	}
	index, files := pool.BalanceTableFiles(u.Balances, fallback)

	entry := pool.Entry{
		OutPoint: u.OutPoint,
		Value:    u.Value,
		Script:   u.Script,
		Height:   1,
		State:    pool.Provisional,
		Index:    index,
		Fallback: fallback.ID(),
	}
	statement := pool.Statement{Federation: id, Signer: keyChain.First, Height: 1, Entries: []pool.Entry{entry}}
	statement.Signature = sign(statement.ID())

	files = append(files, must.Get(fallback.Files(signatures))...)
	files = append(files, keyChain.File())
	files = append(files, statement.Files()...)
	must.Do(t, dir.Publish(files...))
	return id, fallback
}

func serve(t *testing.T, handler http.Handler) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// A fakeNode has one UTXO whose fallback payout is already valid.
type fakeNode struct {
	chain.Backend
	utxo     pool.UTXO
	network  bitcoin.Network
	notReady error
	sent     chan *wire.MsgTx
}

func (n *fakeNode) Ready(context.Context) error { return n.notReady }

func (n *fakeNode) Tip(context.Context) (chain.BlockID, error) {
	return chain.BlockID{Height: 500}, nil
}

func (n *fakeNode) BlockHashAt(context.Context, int32) (chainhash.Hash, error) {
	return *n.network.Params().GenesisHash, nil
}

func (n *fakeNode) FeeRate(context.Context, int) (bitcoin.SatPerKWU, error) {
	return 0, chain.ErrNotFound
}

func (n *fakeNode) Output(_ context.Context, outpoint wire.OutPoint) (chain.Output, error) {
	if outpoint != n.utxo.OutPoint {
		return chain.Output{}, chain.ErrNotFound
	}
	return chain.Output{Value: int64(n.utxo.Value), PkScript: n.utxo.Script, Confirmations: 500}, nil
}

func (n *fakeNode) Test(context.Context, *wire.MsgTx) error {
	return &chain.RejectedError{Kind: chain.RejectMissingInputs}
}

func (n *fakeNode) Submit(_ context.Context, tx *wire.MsgTx) error {
	select {
	case n.sent <- tx:
	default:
	}
	return nil
}

// setUp returns the configuration of a watchtower with one honest member as its mirror.
func setUp(t *testing.T) (watchtower.Config, *fakeNode, *pool.FallbackPayout) {
	t.Helper()
	u := reward(wire.OutPoint{Index: 1}, 1_000_000, 10)
	node := &fakeNode{utxo: u, network: bitcoin.Regtest, sent: make(chan *wire.MsgTx, 1)}
	member := watchtower.Dir(t.TempDir())
	id, fallback := publish(t, member, u)
	mirrors := []string{serve(t, member)}
	dir := watchtower.Dir(t.TempDir())
	return watchtower.Config{Federation: id, Mirrors: mirrors, Dir: dir, Backend: node}, node, fallback
}

func TestWatchtowerSendsDespiteBadMirrors(t *testing.T) {
	config, node, fallback := setUp(t)
	hanging := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	flooding := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for {
			if _, err := w.Write(make([]byte, 4096)); err != nil {
				return
			}
		}
	}))
	config.Mirrors = append([]string{hanging, flooding}, config.Mirrors...)
	config.Interval = 10 * time.Millisecond
	config.Timeout = time.Hour
	wt := must.Get(watchtower.New(config))

	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	go func() {
		wt.Run(ctx)
		close(stopped)
	}()

	select {
	case tx := <-node.sent:
		if tx.TxHash() != fallback.Txs[0].ID {
			t.Errorf("the watchtower sent %v, want the root transaction %v", tx.TxHash(), fallback.Txs[0].ID)
		}
	case <-time.After(2 * time.Minute):
		t.Errorf("the watchtower sent nothing; its status is %+v", wt.Status())
	}
	stop()
	<-stopped
}

func TestMinerChecksItsBalanceAtAWatchtowerOfAWatchtower(t *testing.T) {
	config, node, _ := setUp(t)
	for range 2 {
		config.Dir = watchtower.Dir(t.TempDir() + "/not/there/yet")
		wt := must.Get(watchtower.New(config))
		if err := wt.Sync(t.Context()); err != nil {
			t.Fatalf("Sync with an honest mirror: %v", err)
		}
		config.Mirrors = []string{serve(t, config.Dir)}
	}
	mirror := watchtower.HTTPMirror(t.Context(), must.Get(url.Parse(config.Mirrors[0])))
	report, err := pool.Check(mirror, pool.Query{
		Federation: config.Federation, Node: watchtower.Node(t.Context(), node),
		Miner: must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, minerScript(3))),
	})
	if err != nil {
		t.Fatal(err)
	}
	if u := report.UTXOs[0]; u.Amount != 100_000 || u.Fallback != pool.Passed || u.Unspent != pool.Passed {
		t.Errorf("the check found %+v, want 100,000 sat with a fallback payout in an unspent UTXO", u)
	}
}

func TestWatchtowerAvoidsSyncingOrWrongNode(t *testing.T) {
	config, node, _ := setUp(t)
	if err := must.Get(watchtower.New(config)).Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	wt := must.Get(watchtower.New(config)) // After a restart it still knows the federation's network.
	node.notReady = errors.New("syncing")
	if err := wt.Send(t.Context()); !errors.Is(err, node.notReady) || !errors.Is(wt.Status().Node, node.notReady) {
		t.Errorf("Send with a syncing node = %v, want that reason there and in the status", err)
	}
	node.notReady, node.network = nil, bitcoin.Signet
	if err := wt.Send(t.Context()); err == nil || len(node.sent) > 0 {
		t.Errorf("Send with a node on signet = %v with %d transactions, want an error and none", err, len(node.sent))
	}
	node.network = bitcoin.Regtest
	if err := wt.Send(t.Context()); err != nil || len(node.sent) != 1 {
		t.Errorf("Send with a good node = %v with %d transactions, want the root transaction", err, len(node.sent))
	}
}

// A rejectingNode has confirmed the root transaction of a fallback payout, and rejects its payments.
type rejectingNode struct {
	*fakeNode
	rootTx  *wire.MsgTx
	reasons []string // for the next submissions, after which the node accepts everything
}

func (n *rejectingNode) Output(_ context.Context, outpoint wire.OutPoint) (chain.Output, error) {
	if outpoint.Hash != n.rootTx.TxHash() {
		return chain.Output{}, chain.ErrNotFound
	}
	out := n.rootTx.TxOut[outpoint.Index]
	return chain.Output{Value: out.Value, PkScript: out.PkScript, Confirmations: 100}, nil
}

func (n *rejectingNode) Submit(context.Context, *wire.MsgTx) error {
	if len(n.reasons) == 0 {
		return nil
	}
	reason := n.reasons[0]
	n.reasons = n.reasons[1:]
	return chain.Rejection(reason)
}

func TestWatchtowerExplainsAPermanentRejection(t *testing.T) {
	const miners = pool.BatchSize + 1 // enough for two payments
	u := reward(wire.OutPoint{Index: 1}, miners*1_000_000, miners)
	member := watchtower.Dir(t.TempDir())
	id, fallback := publish(t, member, u)
	node := &rejectingNode{fakeNode: &fakeNode{network: bitcoin.Regtest}, rootTx: fallback.Transaction(0).Tx}
	var log strings.Builder
	wt := must.Get(watchtower.New(watchtower.Config{
		Federation: id,
		Mirrors:    []string{serve(t, member)},
		Dir:        watchtower.Dir(t.TempDir()),
		Backend:    node,
		Log:        slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}))
	must.Do(t, wt.Sync(t.Context()))

	tests := []struct {
		reasons   []string
		permanent string // the reason that needs a remedy, if any
	}{
		{[]string{"mempool min fee not met", "too-long-mempool-chain"}, ""},
		{[]string{"mempool min fee not met", "tokens-olga"}, "tokens-olga"},
		{[]string{"something new", "non-BIP68-final"}, "something new"},
		{nil, ""},
	}
	for _, test := range tests {
		node.reasons = test.reasons
		log.Reset()
		err := wt.Send(t.Context())

		wantRemedy := test.permanent != ""
		for _, text := range []string{fmt.Sprint(err), log.String()} {
			if !strings.Contains(text, test.permanent) || strings.Contains(text, "corepolicy=1") != wantRemedy {
				t.Errorf("%q: reported %q, want reason %q and remedy: %t",
					test.reasons, text, test.permanent, wantRemedy)
			}
		}
		problems := fmt.Sprint(wt.Status().Problems())
		if strings.Contains(problems, "relay policy") != wantRemedy {
			t.Errorf("%q: problems = %s, want remedy: %t", test.reasons, problems, wantRemedy)
		}
		if wantRemedy && strings.Contains(problems, test.permanent) {
			t.Errorf("the public problems quote the node: %s", problems)
		}
	}
}

// A filteringNode rejects the relay probe for a reason that package chain doesn't recognize.
type filteringNode struct{ *fakeNode }

func (filteringNode) Test(context.Context, *wire.MsgTx) error {
	return chain.Rejection("something new")
}

func TestRelayProbeReportsAnUnrecognizedRejection(t *testing.T) {
	config, node, _ := setUp(t)
	config.Backend = filteringNode{node}
	wt := must.Get(watchtower.New(config))

	must.Do(t, wt.Send(t.Context()))

	if err := wt.Status().Relay; err == nil || !strings.Contains(err.Error(), "something new") {
		t.Errorf("Relay = %v, want the node's reason", err)
	}
}

// A flakyNode is a filteringNode that doesn't answer calls to one method.
type flakyNode struct {
	filteringNode
	failing string
}

func (n *flakyNode) Test(ctx context.Context, tx *wire.MsgTx) error {
	if n.failing == "Test" {
		return chain.ErrUnavailable
	}
	return n.filteringNode.Test(ctx, tx)
}

func (n *flakyNode) Submit(ctx context.Context, tx *wire.MsgTx) error {
	if n.failing == "Submit" {
		return chain.ErrUnavailable
	}
	return n.filteringNode.Submit(ctx, tx)
}

func TestFailedCallIsNeitherARejectionNorAPassedProbe(t *testing.T) {
	config, honest, _ := setUp(t)
	node := &flakyNode{filteringNode: filteringNode{honest}}
	config.Backend = node
	wt := must.Get(watchtower.New(config))
	must.Do(t, wt.Sync(t.Context()))
	must.Do(t, wt.Send(t.Context()))

	for _, method := range []string{"Test", "Submit"} {
		node.failing = method
		err := wt.Send(t.Context())
		if !errors.Is(err, chain.ErrUnavailable) || strings.Contains(err.Error(), "rejected") {
			t.Errorf("%s fails: Send = %v, want an unavailable node and no rejection", method, err)
		}
		if wt.Status().Relay == nil {
			t.Errorf("%s fails: Relay = nil, want the earlier probe's result", method)
		}
	}
}

// The probe must pass on the in-process chain, which local federations use.
func TestRelayProbePassesOverRPC(t *testing.T) {
	config, _, _ := setUp(t)
	node := must.Get(regtest.Open(t.TempDir()))
	t.Cleanup(func() { must.Do(t, node.Close()) })
	config.Backend = must.Get(rpc.New(rpc.Config{URL: chaintest.Serve(t, node), Params: bitcoin.Regtest.Params()}))
	wt := must.Get(watchtower.New(config))

	must.Do(t, wt.Send(t.Context()))
	must.Do(t, wt.Status().Relay)
}

func TestSyncSaysWhatIsWrongWithEachMirror(t *testing.T) {
	config, _, _ := setUp(t)
	redirecting := serve(t, http.RedirectHandler("http://192.0.2.1/admin", http.StatusFound))
	oversized := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, 1000))
	}))
	config.Mirrors = []string{redirecting + "/secret", oversized, serve(t, http.NotFoundHandler())}
	err := must.Get(watchtower.New(config)).Sync(t.Context())
	for _, want := range []string{"redirected to another host", "larger than 128 bytes", "HTTP status 404"} {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("Sync = %v, want an error with %q and without a URL's path", err, want)
		}
	}
}

func TestUnusableDirectoryIsNotBlamedOnTheMirrors(t *testing.T) {
	config, _, _ := setUp(t)
	wt := must.Get(watchtower.New(config))
	statements := filepath.Join(string(config.Dir), "statements")
	must.Do(t, os.WriteFile(statements, nil, 0o600)) // stops even root from writing there

	if err := wt.Sync(t.Context()); err == nil {
		t.Fatal("Sync succeeded without a directory for statements")
	}

	problems := fmt.Sprint(wt.Status().Problems())
	if !strings.Contains(problems, "watchtower's directory") || strings.Contains(problems, "mirrors") {
		t.Errorf("the problems are %s, want them to blame the directory and not the mirrors", problems)
	}
}

func TestWebPageFromAMirrorIsNotAnInvalidFile(t *testing.T) {
	for _, page := range []string{"<html>", "\n<!DOCTYPE html>" + strings.Repeat("x", 1000)} {
		base := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, page) }))
		mirror := watchtower.HTTPMirror(t.Context(), must.Get(url.Parse(base)))

		if _, err := pool.FetchLatest(mirror); err == nil || errors.Is(err, pool.ErrInvalid) {
			t.Errorf("%.20q: FetchLatest = %v, want an error other than ErrInvalid", page, err)
		}
	}
}

func TestHandlerServesOnlyPublishedFiles(t *testing.T) {
	config, _, fallback := setUp(t)
	wt := must.Get(watchtower.New(config))
	if err := wt.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	root := "/" + pool.FallbackDir(fallback.ID()) + "/root"
	for _, c := range []struct {
		method, path string
		status       int
	}{
		{"GET", "/latest", 200},
		{"GET", root, 200},
		{"GET", root + "-7", 404},
		{"PUT", root, 405},
		{"GET", "/watchtower-state", 404},
		{"GET", "/fallbacks/../watchtower-state", 404},
		{"GET", "/fallbacks/", 404},
	} {
		response := httptest.NewRecorder()
		config.Dir.ServeHTTP(response, httptest.NewRequest(c.method, c.path, nil))
		caching := response.Header().Get("Cache-Control")
		if response.Code != c.status || caching != "no-cache" {
			t.Errorf("%s %s: got %d and %q, want %d and no-cache", c.method, c.path, response.Code, caching, c.status)
		}
	}
}

func TestPublishReplacesFilesThatDiffer(t *testing.T) {
	dir := watchtower.Dir(t.TempDir())
	statement := pool.StatementName(pool.Hash{})
	for _, text := range []string{"first", "second"} {
		data := []byte(text)
		err := dir.Publish(pool.File{Name: statement, Data: data}, pool.File{Name: pool.LatestName, Data: data})
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{statement: "second", pool.LatestName: "second"} {
		if got := must.Get(dir.Fetch(name, 10)); !bytes.Equal(got, []byte(want)) {
			t.Errorf("%s contains %q, want %q", name, got, want)
		}
	}
	for _, name := range []string{"", ".", "../outside", "/etc"} {
		if dir.Remove(name) == nil {
			t.Errorf("Remove(%q) succeeded, want an error", name)
		}
	}
}
