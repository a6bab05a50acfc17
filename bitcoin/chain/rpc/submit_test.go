package rpc

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

// A verdict is what a caller can conclude from Submit's result.
type verdict string

const (
	accepted            verdict = "accepted"
	rejectedForNow      verdict = "rejected for now"
	rejectedPermanently verdict = "rejected permanently"
	noVerdict           verdict = "no verdict"
)

func verdictOf(err error) verdict {
	rejected, isRejected := errors.AsType[*chain.RejectedError](err)
	isUnavailable := errors.Is(err, chain.ErrUnavailable)
	switch {
	case err == nil:
		return accepted
	case isRejected == isUnavailable:
		return "ambiguous"
	case isUnavailable:
		return noVerdict
	case rejected.Permanent():
		return rejectedPermanently
	}
	return rejectedForNow
}

// privateBroadcast is how Bitcoin Core 31.99 refuses every transaction if it has -privatebroadcast and can't reach Tor.
const privateBroadcast = "-privatebroadcast is enabled, but none of the Tor or I2P networks is reachable."

// This test checks rule wallet-15.
func TestSubmitClassifiesEveryKindOfAnswer(t *testing.T) {
	tx := wire.NewMsgTx(3)
	hangUp := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

	tests := []struct {
		name   string
		answer http.HandlerFunc
		want   verdict
	}{
		{"accepted", reply(http.StatusOK, `{"result":"`+tx.TxID()+`"}`), accepted},

		{"already in a block", fail(-27, "Transaction outputs already in utxo set"), accepted},
		{"already in a block, reworded", fail(-27, "something new"), accepted},
		{"already in the mempool", fail(-26, "TX rejected: already have transaction in mempool 11"), accepted},
		{"already known, with another code", fail(-1, "txn-already-known"), accepted},

		{"low fee", fail(-26, "mempool min fee not met, 111 < 222"), rejectedForNow},
		{"conflict", fail(-26, "txn-mempool-conflict"), rejectedForNow},
		{"missing input", fail(-25, "bad-txns-inputs-missingorspent"), rejectedForNow},
		{"immature input", fail(-26, "bad-txns-premature-spend-of-coinbase"), rejectedForNow},
		{"timelock", fail(-26, "non-BIP68-final"), rejectedForNow},
		{"chain limit", fail(-26, "too-large-cluster"), rejectedForNow},
		{"low fee, with another code", fail(-32000, "min relay fee not met"), rejectedForNow},

		{"invalid", fail(-26, "mempool-script-verify-flag-failed (Invalid Schnorr signature)"), rejectedPermanently},
		{"nonstandard", fail(-26, "tokens-olga"), rejectedPermanently},
		{"unrecognized reason", fail(-26, "something new"), rejectedPermanently},
		{"private broadcast without Tor", fail(-1, privateBroadcast), rejectedPermanently},
		{"can't decode", fail(-22, "TX decode failed"), rejectedPermanently},
		{"unrecognized reason, with the general code", fail(-25, "something new"), rejectedPermanently},

		{"no such method", fail(-32601, "Method not found"), noVerdict},
		{"internal error", fail(-32603, "Internal error"), noVerdict},
		{"miscellaneous error", fail(-1, "something new"), noVerdict},
		{"unrecognized code", fail(12345, "something new"), noVerdict},
		{"no code or message", reply(http.StatusOK, `{"error":{}}`), noVerdict},
		{"starting", fail(-28, "Loading block index…"), noVerdict},
		{"busy", reply(http.StatusServiceUnavailable, "Work queue depth exceeded"), noVerdict},
		{"wrong password", reply(http.StatusUnauthorized, ""), noVerdict},
		{"forbidden", reply(http.StatusForbidden, ""), noVerdict},
		{"limited user", fail(-32602, "limited user not authorized for this method"), noVerdict},
		{"proxy error", reply(http.StatusBadGateway, ""), noVerdict},
		{"not JSON", reply(http.StatusOK, "<html>"), noVerdict},
		{"no txid", reply(http.StatusOK, `{"result":null}`), noVerdict},
		{"connection closed", hangUp, noVerdict},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := fakeServer(t, Config{}, test.answer)
			c.node = &identity{}

			err := c.Submit(t.Context(), tx)
			if got := verdictOf(err); got != test.want {
				t.Errorf("Submit = %v (%s), want %s", err, got, test.want)
			}
		})
	}
}

func TestRejectionQuotesTheNode(t *testing.T) {
	c := fakeNode(t, map[string]string{"sendrawtransaction": `!{"code":-1,"message":"` + privateBroadcast + `"}`})
	if err := c.Submit(t.Context(), wire.NewMsgTx(3)); err == nil || !strings.Contains(err.Error(), privateBroadcast) {
		t.Errorf("Submit = %v, want the node's message", err)
	}
}

// The client checks the node's network before it sends anything. An error at that point isn't about the transaction.
func TestFailedNetworkCheckIsNotARejection(t *testing.T) {
	for _, code := range []int{-1, -26, -27} {
		c := fakeNode(t, map[string]string{"getblockhash": fmt.Sprintf(`!{"code":%d,"message":"failed"}`, code)})
		if err := c.Submit(t.Context(), wire.NewMsgTx(3)); verdictOf(err) != noVerdict {
			t.Errorf("code %d: Submit = %v, want %s", code, err, noVerdict)
		}
	}
}

func reply(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func fail(code int, message string) http.HandlerFunc {
	body := fmt.Sprintf(`{"result":null,"error":{"code":%d,"message":%q}}`, code, message)
	return reply(http.StatusInternalServerError, body)
}
