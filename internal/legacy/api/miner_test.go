package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/browser"
	"github.com/frostfed/frostfed/test/kit"
)

// TestMinersPage looks at the page of a real pool as a miner does, also if somebody changes what the member answers.
func TestMinersPage(t *testing.T) {
	var change atomic.Pointer[func(path, body string) string]
	var handler http.Handler
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f := change.Load()
		if f == nil || !strings.HasPrefix(r.URL.Path, "/pool") {
			handler.ServeHTTP(w, r)
			return
		}
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, r)
		w.Header().Set("Content-Type", answer.Header().Get("Content-Type"))
		w.WriteHeader(answer.Code)
		fmt.Fprint(w, (*f)(r.URL.Path, answer.Body.String()))
	}))
	t.Cleanup(server.Close) // after the browser
	b := startBrowser(t)
	m := newMember(t, nil)
	handler = PoolHandler(m.deps)

	b.Open(server.URL)
	b.Says("The pool does not answer.", "no key for a pool yet")
	m.newKey("main")
	address := ok[v1.GetPoolResponse](t)(m.client.GetPool(t.Context(), ask(&v1.GetPoolRequest{}))).Address
	hub, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
	if err != nil {
		t.Fatal(err)
	}
	weights, miners := make(pool.Weights), make([]string, 5)
	for i := range miners {
		script := append([]byte{0x00, 0x14}, bytes.Repeat([]byte{byte(i + 1)}, 20)...)
		weights[string(script)] = uint64(1000 * (i + 1))
		if miners[i], err = bitcoin.EncodeAddress(bitcoin.Regtest, script); err != nil {
			t.Fatal(err)
		}
	}
	found := func() {
		t.Helper()
		hashes, err := m.chain.Mine(1, hub)
		if err != nil {
			t.Fatal(err)
		}
		m.mine(1)
		if err := m.deps.Daemon.Do(t.Context(), func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
			return core.RewardShared(now, hashes[0], pool.Shares{Weights: weights})
		}); err != nil {
			t.Fatal(err)
		}
		kit.Eventually(t, "all coins have their last wills", func(ctx context.Context) error {
			for _, c := range ok[v1.GetPoolResponse](t)(m.client.GetPool(ctx, ask(&v1.GetPoolRequest{}))).Coins {
				if !c.Will {
					return errors.New(c.State)
				}
			}
			return nil
		})
	}
	found()
	found()

	b.Open(server.URL)
	b.Says("What does the pool owe you?", "5 miners are owed 100.00000000 BTC, and 2 coins hold exactly that.")
	b.Look("miner-start")
	page := server.URL + "/#a=" + miners[1]
	b.Open(page)
	b.Says("You are owed 1,333,333,334 sat", "from block 144 on", "Your balance is counted", "Signed by 1 of 1 member", "Coins cover all balances", "Your last will is signed", "sat are yours from block 4,035 on", "Nothing yet.")
	b.Silent("Do not rely", "Checking")
	b.Look("miner")
	for address, says := range map[string]string{
		miners[1] + "x": "This address has a typing error.",
		"hello":         "This is no Bitcoin address.",
		"bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4":   "This address belongs to another network.",
		"bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080": "owes nothing to this address",
	} {
		b.Open(server.URL + "/#a=" + address)
		b.Says(says, "Coins cover all balances")
		b.Silent("You are owed", "Do not rely")
	}

	for _, c := range []struct{ name, path, old, new, says string }{
		{"a satoshi more", "/pool/miners/", `"owed":"1333333334"`, `"owed":"1333333335"`, "Your balance is not part of the sum that the pool owes."},
		{"a proof", "/pool/miners/", `"hash":"`, `"hash":"00`, "Your balance is not part of the sum that the pool owes."},
		{"a signature", "/pool/miners/", `"signature":"`, `"signature":"00`, "The signature does not fit the balances."},
		{"what is signed", "/pool/miners/", "miners 5", "miners 6", "The signature does not fit the balances."},
		{"a coin", "/pool/coins", `"amount":"5000000000"`, `"amount":"4999999999"`, "The coins hold 9,999,999,998 sat, and 10,000,000,000 sat are owed."},
		{"a last will", "/pool/wills/", "0202020202", "0303030303", "The last will of a coin is not valid: its signature is wrong."},
	} {
		f := func(path, body string) string {
			if !strings.HasPrefix(path, c.path) {
				return body
			}
			var compact bytes.Buffer // protojson adds spaces at random
			if err := json.Compact(&compact, []byte(body)); err != nil {
				t.Error(err)
			}
			changed := strings.ReplaceAll(compact.String(), c.old, c.new)
			if changed == compact.String() {
				t.Errorf("%s: nothing was changed in %s", c.name, body)
			}
			return changed
		}
		change.Store(&f)
		b.Open(page)
		b.Says("Do not rely on this page.", "This page claims that you are owed", c.says)
		b.Look("miner-" + strings.ReplaceAll(c.name, " ", "-"))
		change.Store(nil)
	}

	// The link keeps an address of the pool. Another pool does not pass for this one.
	b.Open(page)
	b.Says("Signed by 1 of 1 member")
	link := browser.Eval[string](b, `location.href`)
	if !strings.Contains(link, "p="+address) {
		t.Errorf("the link is %s", link)
	}
	b.Open(strings.Replace(link, address, miners[0], 1))
	b.Says("Do not rely on this page.", "This is not the pool that your link names.")
	b.Look("miner-other-pool")

	m.mine(141)
	kit.Eventually(t, "a payday waits for a block", func(ctx context.Context) error {
		if days := ok[v1.ListPaydaysResponse](t)(m.client.ListPaydays(ctx, ask(&v1.ListPaydaysRequest{}))).Paydays; len(days) != 1 {
			return errors.New("there is none")
		}
		return nil
	})
	b.Open(page)
	b.Says("A payday is on its way", "Your last will is signed")
	m.mine(1)
	b.Open(page)
	b.Says("You are owed 0 sat", "All that you earned so far is paid.", "in 1 payment")
	b.Silent("and the pool’s") // nothing is signed that would say which it is
	b.Look("miner-paid")

	// Days later the next reward comes. The payday waits until it is mature.
	m.mine(150)
	found()
	b.Open(server.URL)
	b.Says("Next payday", "in about 17 hours")
}
