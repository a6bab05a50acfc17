package hooks

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/test/testutil/docblock"
)

const payee = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"

func shell(t *testing.T, script string, timeout time.Duration) *Program {
	p := New(Config{
		Command: []string{"/bin/sh", "-c", script}, Timeout: timeout,
		Network: bitcoin.Regtest, Log: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(p.Close)
	return p
}

// ask returns the verdict about a request as "approve", "refuse: REASON" or "later: REASON".
func ask(t *testing.T, p *Program) string {
	switch err := p.Validate(t.Context(), frostfed.Request{ID: "1", Kind: frostfed.KindRaw}); {
	case err == nil:
		return "approve"
	case errors.Is(err, frostfed.Later(err.Error())):
		return "later: " + err.Error()
	default:
		return "refuse: " + err.Error()
	}
}

const failed = "later: the validator has failed"

func TestOnlyAClearAnswerApprovesOrRefuses(t *testing.T) {
	for script, want := range map[string]string{
		`exit 0`:                "approve",
		`echo '{"allow":true}'`: "approve",
		`test -z "$HOME"`:       "approve", // the daemon's environment does not leak
		`exit 1`:                "refuse: the validator gave no reason",
		`exit 75`:               "later: the validator gave no reason",

		`printf %s '{"allow":false,"reason":"no\u001border"}'; exit 1`: "refuse: no order",
		`echo '{"allow":false,"later":true,"reason":"lag"}'; exit 75`:  "later: lag",

		`exit 2`:                                 failed,
		`kill -9 $$`:                             failed,
		`echo ok`:                                failed,
		`echo '{}'`:                              failed,
		`echo '{"allow":false}'`:                 failed,
		`echo '{"allow":true}'; exit 1`:          failed,
		`echo '{"allow":true} {}'`:               failed,
		`echo '{"allow":true,"unless":1}'`:       failed,
		`printf '%100000s' ''`:                   failed,
		`printf '{"allow":true}%100000s' 'junk'`: failed,
	} {
		if got := ask(t, shell(t, script, time.Minute)); got != want {
			t.Errorf("verdict of %s = %q, want %q", script, got, want)
		}
	}
}

func TestProgramThatHangsOrIsMissingIsAskedAgain(t *testing.T) {
	p := shell(t, "/bin/sleep 600; exit 0", 50*time.Millisecond)
	if got := ask(t, p); got != failed {
		t.Errorf("verdict of a program that hangs = %q, want %q", got, failed)
	}
	p.cfg.Command = []string{"/no/such/program"}
	if got := ask(t, p); got != failed {
		t.Errorf("verdict of a missing program = %q, want %q", got, failed)
	}
}

func TestPayoutIsPaidWhenProgramsApproveIt(t *testing.T) {
	seen := filepath.Join(t.TempDir(), "seen")
	p := shell(t, "/bin/cat >>'"+seen+"'", time.Minute)
	c := frostfedtest.NewCluster(t, 2,
		frostfedtest.WithFunds(func(_ string, cfg *funds.Config) { cfg.Validator = p.ValidateSpend }))
	c.Fund(1_000_000)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	// Only one member orders the payout, so the other member's vote can only come from the program.
	order := funds.Order{PayoutID: "week-1", Payees: []funds.Payee{{Address: payee, Amount: 50_000}}}
	if _, err := funds.WalletOf(c.Members()[0]).Pay(ctx, order); err != nil {
		t.Fatal(err)
	}
	c.AwaitBroadcast()
	want := `"reference":"week-1","spend":"payout","outputs":[{"address":"` + payee + `","amountSat":50000}]`
	if got, err := os.ReadFile(seen); err != nil || !strings.Contains(string(got), want) {
		t.Errorf("the program has read %s, %v; want %s in it", got, err, want)
	}
}

// encode returns a request as the program reads it.
func encode(r frostfed.Request) ([]byte, error) {
	req, err := newRequest(r, bitcoin.Regtest)
	if err != nil {
		return nil, err
	}
	return json.Marshal(req)
}

func TestGuideShowsTheRequestForAPSBT(t *testing.T) {
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, payee)
	if err != nil {
		t.Fatal(err)
	}
	outputs := []*wire.TxOut{{Value: 900, PkScript: script}}
	packet, err := psbt.New([]*wire.OutPoint{{Index: 1}}, outputs, 2, 0, []uint32{0})
	if err != nil {
		t.Fatal(err)
	}
	packet.Inputs[0].WitnessUtxo = &wire.TxOut{Value: 1000}
	line, err := encode(frostfed.Request{
		ID: "9c1f", Proposer: "bob", Key: "bridge", Kind: frostfed.KindPSBT, PSBT: packet, Context: []byte("hi"),
		Slots:    []bitcoin.Slot{{Spent: wire.TxOut{Value: 1000}, Path: []uint32{0, 7}}},
		Deadline: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC),
	})
	if err != nil || !json.Valid(line) {
		t.Fatalf("encode = %s, %v; want JSON", line, err)
	}
	block := docblock.Read(t, "../../../../docs/run/integrating.md", "request")
	if !strings.Contains(strings.Join(strings.Fields(block), ""), strings.TrimSpace(string(line))) {
		t.Errorf("the guide shows\n%s\nwant\n%s", block, line)
	}
}

func TestFeeIsShownOnlyIfAllSignaturesCommitToIt(t *testing.T) {
	packet, err := psbt.New([]*wire.OutPoint{{}}, []*wire.TxOut{{Value: 900}}, 2, 0, []uint32{0})
	if err != nil {
		t.Fatal(err)
	}
	packet.Inputs[0].WitnessUtxo = &wire.TxOut{Value: 1000}
	for hashType, want := range map[txscript.SigHashType]bool{0: true, 1: true, 2: false, 3: false, 0x81: false} {
		slots := []bitcoin.Slot{{}, {SighashType: hashType}}
		line, err := encode(frostfed.Request{PSBT: packet, Slots: slots})
		if err != nil || strings.Contains(string(line), "feeSat") != want {
			t.Errorf("sighash type %#x: encode = %s, %v; want a fee: %v", hashType, line, err, want)
		}
	}
}

func FuzzParseAnswer(f *testing.F) {
	f.Fuzz(func(t *testing.T, text []byte) {
		a, err := parseAnswer(text)
		isInvented := a.allow && !strings.Contains(string(text), "true")
		if err == nil && (isInvented || strings.ContainsAny(a.reason, "\n\x1b")) {
			t.Errorf("parseAnswer(%q) = %+v, want no approval out of nothing, and no control character", text, a)
		}
	})
}
