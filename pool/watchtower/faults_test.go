//nolint:forbidigo // time.Sleep only moves the clock of synctest
package watchtower_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/noanswer"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// inMemory passes requests straight to a handler, so that timeouts can use synctest's clock.
type inMemory struct{ http.Handler }

func (m inMemory) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	defer func() {
		if recover() != nil { // That's how a handler closes the connection.
			err = io.ErrUnexpectedEOF
		}
	}()

	r = r.Clone(r.Context())
	r.Body = http.NoBody
	response := httptest.NewRecorder()
	m.ServeHTTP(response, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return response.Result(), nil
}

// A gatedNode asks gate before each call, and fails the call if that returns an error.
type gatedNode struct {
	*fakeNode
	gate func(method string) error
}

func (n gatedNode) Ready(context.Context) error { return n.gate("Ready") }

func (n gatedNode) Tip(context.Context) (chain.BlockID, error) {
	if err := n.gate("Tip"); err != nil {
		return chain.BlockID{}, err
	}
	return chain.BlockID{Height: 200}, nil // The statement is still recent.
}

func (n gatedNode) BlockHashAt(ctx context.Context, height int32) (chainhash.Hash, error) {
	if err := n.gate("BlockHashAt"); err != nil {
		return chainhash.Hash{}, err
	}
	return n.fakeNode.BlockHashAt(ctx, height)
}

func (n gatedNode) FeeRate(ctx context.Context, target int) (bitcoin.SatPerKWU, error) {
	if err := n.gate("FeeRate"); err != nil {
		return 0, err
	}
	return n.fakeNode.FeeRate(ctx, target)
}

func (n gatedNode) Output(ctx context.Context, outpoint wire.OutPoint) (chain.Output, error) {
	if err := n.gate("Output"); err != nil {
		return chain.Output{}, err
	}
	return n.fakeNode.Output(ctx, outpoint)
}

func (n gatedNode) Test(ctx context.Context, tx *wire.MsgTx) error {
	if err := n.gate("Test"); err != nil {
		return err
	}
	return n.fakeNode.Test(ctx, tx)
}

func (n gatedNode) Submit(ctx context.Context, tx *wire.MsgTx) error {
	if err := n.gate("Submit"); err != nil {
		return err
	}
	return n.fakeNode.Submit(ctx, tx)
}

// A scene is a pool whose fallback payout is due. No blocks are mined.
type scene struct {
	federation pool.Hash
	utxo       pool.UTXO
	member     watchtower.Dir
}

func newScene(t *testing.T) scene {
	s := scene{utxo: reward(wire.OutPoint{Index: 1}, 1_000_000, 2), member: watchtower.Dir(t.TempDir())}
	s.federation, _ = publish(t, s.member, s.utxo)
	return s
}

// An ending is what a watchtower has done and said.
type ending struct {
	result   string   // its last status, and the transaction it sent
	problems []string // every problem that its health check listed along the way
	log      string
}

// run runs a watchtower in dir for three minutes of virtual time.
func (s scene) run(t *testing.T, dir string, mirror http.Handler, gate func(string) error) (e ending) {
	watchtower.UseTransport(t, inMemory{mirror})
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		node := &fakeNode{utxo: s.utxo, network: bitcoin.Regtest, sent: make(chan *wire.MsgTx, 1)}
		wt := must.Get(watchtower.New(watchtower.Config{
			Federation: s.federation,
			Mirrors:    []string{"http://mirror"},
			Dir:        watchtower.Dir(dir),
			Backend:    gatedNode{node, gate},
			Log:        slog.New(slog.NewTextHandler(&log, nil)),
		}))

		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { wt.Run(ctx) })
		problems := make(map[string]bool)
		for range 180 {
			time.Sleep(time.Second)
			synctest.Wait()
			for _, problem := range wt.Status().Problems() {
				problems[problem] = true
			}
		}

		e.result = fmt.Sprintf("%+v", wt.Status())
		if len(node.sent) > 0 {
			e.result += ", sent " + (<-node.sent).TxID()
		}
		stop()
		running.Wait()
		e.problems = slices.Sorted(maps.Keys(problems))
		e.log = log.String()
	})
	return e
}

func alwaysOpen(string) error { return nil }

func (e ending) mentions(text string) bool { return strings.Contains(fmt.Sprint(e.problems), text) }

// TestFailedDownloadIsNeverAVerdict fails each download from the mirror for one poll, in each way.
func TestFailedDownloadIsNeverAVerdict(t *testing.T) {
	level.Need(t, level.CI)
	s := newScene(t)
	want := s.run(t, t.TempDir(), s.member, alwaysOpen)
	if len(want.problems) > 0 || !strings.Contains(want.result, "sent") {
		t.Fatalf("without a fault: got %+v, want a healthy watchtower that has sent a transaction", want)
	}

	const files = 7 // latest, the statement, the key chain, two parts, the index and a shard
	for _, fault := range noanswer.Names() {
		for i := range files {
			retries := &noanswer.Gateway{Upstream: s.member}
			if i == 4 || i == 6 { // The second part and the shard get another try in the same poll.
				retries.Fail(i, fault)
			}
			gateway := &noanswer.Gateway{Upstream: retries}
			gateway.Fail(i, fault)

			got := s.run(t, t.TempDir(), gateway, alwaysOpen)

			if got.result != want.result {
				t.Errorf("%s in request %d: got %s, want %s", fault, i, got.result, want.result)
			}
			if strings.Contains(got.log, pool.ErrInvalid.Error()) {
				t.Errorf("%s in request %d: the log blames the mirror:\n%s", fault, i, got.log)
			}
			isUnchecked := got.mentions("couldn't check") && !got.mentions("none of the mirrors")
			if !isUnchecked && fault != noanswer.NotFound {
				t.Errorf("%s in request %d: problems = %q, want that it couldn't check", fault, i, got.problems)
			}
		}
	}
}

// clientErrors returns the errors from the real RPC client's Ready method, and from one of its others, for a fault.
func clientErrors(t *testing.T, fault string) (readyErr, otherErr error) {
	config := rpc.Config{URL: serve(t, noanswer.Faults[fault]), Params: bitcoin.Regtest.Params()}
	if fault == noanswer.Timeout {
		config.Timeout = time.Millisecond
	}
	client := must.Get(rpc.New(config))
	defer client.Close()

	_, otherErr = client.Tip(t.Context())
	return client.Ready(t.Context()), otherErr
}

// TestFailedNodeCallIsNeverAVerdict fails each call to the Bitcoin node once, in each way.
func TestFailedNodeCallIsNeverAVerdict(t *testing.T) {
	s := newScene(t)
	dir := t.TempDir()
	s.run(t, dir, s.member, alwaysOpen) // With the files in place, the order of the calls is always the same.
	var calls []string
	want := s.run(t, dir, s.member, func(method string) error {
		calls = append(calls, method)
		return nil
	})
	calls = calls[:slices.Index(calls, "Submit")+1]
	if len(calls) == 0 {
		t.Fatalf("without a fault: got %+v, want a transaction", want)
	}

	for _, fault := range noanswer.Names() {
		readyErr, otherErr := clientErrors(t, fault)
		for i, method := range calls {
			count := 0
			got := s.run(t, dir, s.member, func(string) error {
				count++
				switch {
				case count != i+1:
					return nil
				case method == "Ready":
					return readyErr
				}
				return otherErr
			})

			if got.result != want.result {
				t.Errorf("%s in call %d (%s): got %s, want %s", fault, i, method, got.result, want.result)
			}
			for _, problem := range got.problems {
				if !strings.HasPrefix(problem, "couldn't check") {
					t.Errorf("%s in call %d (%s): problem = %q, want that it couldn't check", fault, i, method, problem)
				}
			}
		}
	}
}

func TestWatchtowerBacksOffAndWarnsWhileCallsFail(t *testing.T) {
	s := newScene(t)
	wantSeconds := []int{0, 5, 15, 35, 75, 115, 135, 155, 175} // The calls work again after 100 seconds.

	// An outage records when it's asked.
	type outage struct {
		start   time.Time
		seconds []int
	}
	isDown := func(o *outage) bool {
		if o.start.IsZero() {
			o.start = time.Now()
		}
		elapsed := int(time.Since(o.start) / time.Second)
		o.seconds = slices.Compact(append(o.seconds, elapsed))
		return elapsed < 100
	}

	var mirror, node outage
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isDown(&mirror) {
			noanswer.Faults["HTTP 429"](w, r)
			return
		}
		s.member.ServeHTTP(w, r)
	})
	got := s.run(t, t.TempDir(), handler, func(string) error {
		if isDown(&node) {
			return fmt.Errorf("%w: HTTP 502", chain.ErrUnavailable)
		}
		return nil
	})

	if !slices.Equal(mirror.seconds, wantSeconds) {
		t.Errorf("the mirror was polled after %v seconds, want %v", mirror.seconds, wantSeconds)
	}
	if !slices.Equal(node.seconds, wantSeconds) {
		t.Errorf("the node was polled after %v seconds, want %v", node.seconds, wantSeconds)
	}
	for _, want := range []string{"429", "502", "the watchtower is not healthy", "the watchtower is healthy"} {
		if !strings.Contains(got.log, want) {
			t.Errorf("the log is\n%s\nwant %q in it", got.log, want)
		}
	}
}

func TestFailedCallDoesNotHideARejection(t *testing.T) {
	for _, reason := range []string{"mempool min fee not met", "dust"} {
		status := watchtower.Status{Node: errors.Join(chain.Rejection(reason), chain.ErrUnavailable)}

		got := fmt.Sprint(status.Problems())

		if !strings.Contains(got, "rejected") || !strings.Contains(got, "couldn't check") {
			t.Errorf("%s: problems = %s, want the rejection and the failed call", reason, got)
		}
	}
}
