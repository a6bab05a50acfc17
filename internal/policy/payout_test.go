package policy

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
)

func testList(t *testing.T, reference string) *bitcoin.PayoutList {
	t.Helper()
	list, err := bitcoin.NewPayoutList(bitcoin.Regtest, reference, []bitcoin.Payee{{Script: payeeScript(0), Amount: 20_000}, {Script: payeeScript(1), Amount: 30_000}})
	if err != nil {
		t.Fatal(err)
	}
	return &list
}

func TestPayout(t *testing.T) {
	list := testList(t, "week 47")
	nobodys := func([]byte) bool { return false }
	if v := Payout(DefaultConfig(), bitcoin.Regtest, list, nobodys); !v.Allow {
		t.Error(v)
	}
	if v := Payout(DefaultConfig(), bitcoin.Signet, list, nobodys); v.Rule != WrongNetwork {
		t.Error(v)
	}
	v := Payout(DefaultConfig(), bitcoin.Regtest, list, func(script []byte) bool { return string(script) == string(payeeScript(1)) })
	if v.Rule != PayeeOurs || !strings.Contains(v.Reason, "30000 sat") && !strings.Contains(v.Reason, "0.0003") {
		t.Error(v)
	}
	cfg := DefaultConfig()
	if cfg.PayeeLimit = 30_000; !Payout(cfg, bitcoin.Regtest, list, nobodys).Allow {
		t.Error("the limit itself is refused")
	}
	cfg.PayeeLimit--
	if v := Payout(cfg, bitcoin.Regtest, list, nobodys); v.Rule != PayeeLimit || !strings.Contains(v.Reason, "30000 sat") {
		t.Error(v)
	}
}

// The operator's command is asked before coins and fee are known: it sees who is paid what.
func TestPayoutRequest(t *testing.T) {
	raw, err := json.Marshal(PayoutRequest([32]byte{1}, testList(t, "week 47")))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"kind":"payout"`, `"reference":"week 47"`, `"leaving":50000`, `"amount":30000`, `"network":"regtest"`} {
		if !strings.Contains(string(raw), want) {
			t.Errorf("no %s in %s", want, raw)
		}
	}
}
