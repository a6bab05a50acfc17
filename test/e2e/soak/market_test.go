package soak

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
)

// Fee rates in sat/vB.
const (
	baselineRate = 2
	spikeRate    = 10 // members would wait out a higher rate instead of bumping
)

// A market sets the price of block space. Its blocks only include transactions that pay the price. Its proxy reports
// the price as the node's fee estimate, because a regtest node has no history to estimate from.
type market struct {
	node  *kit.Bitcoin
	proxy string       // host and port at which the members reach the node
	price atomic.Int64 // in sat/vB

	mu sync.Mutex // held while the chain changes
}

func newMarket(t *testing.T, node *kit.Bitcoin) *market {
	m := &market{node: node}
	m.price.Store(baselineRate)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node.Addr})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { // a member was killed
		w.WriteHeader(http.StatusBadGateway)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var call struct {
			ID     json.RawMessage
			Method string
		}
		body, _ := io.ReadAll(r.Body) // the node rejects a truncated call
		if json.Unmarshal(body, &call) == nil && call.Method == "estimatesmartfee" {
			btcPerKvB := float64(m.price.Load()) / 1e5
			fmt.Fprintf(w, `{"id":%s,"error":null,"result":{"feerate":%.8f,"blocks":3}}`, call.ID, btcPerKvB)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	m.proxy = server.Listener.Addr().String()
	return m
}

// mine adds one block.
func (m *market) mine(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var mempool map[string]struct {
		VSize   int64
		Fees    struct{ Base float64 }
		Depends []string
	}
	if err := m.node.Call(ctx, &mempool, "getrawmempool", true); err != nil {
		return err
	}
	winners := []string{}
	for txid, entry := range mempool {
		if len(entry.Depends) == 0 && satoshis(entry.Fees.Base) >= m.price.Load()*entry.VSize {
			winners = append(winners, txid)
		}
	}
	if m.generate(ctx, "miner", winners) == nil {
		return nil
	}
	return m.generate(ctx, "miner", []string{}) // A fee bump has just replaced a winner.
}

// reorganize replaces the latest blocks with a longer chain of empty blocks.
func (m *market) reorganize(ctx context.Context, depth int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var height int
	var hash string
	err := m.node.Call(ctx, &height, "getblockcount")
	if err == nil {
		err = m.node.Call(ctx, &hash, "getblockhash", height-depth+1)
	}
	if err == nil {
		err = m.node.Invalidate(ctx, hash)
	}
	for i := 0; err == nil && i <= depth; i++ {
		err = m.generate(ctx, "rival of "+hash, []string{})
	}
	return err
}

func (m *market) generate(ctx context.Context, miner string, txids []string) error {
	return m.node.Call(ctx, new(struct{}), "generateblock", daemons.Payee(miner), txids)
}

func satoshis(btc float64) int64 { return int64(btc*1e8 + 0.5) }
