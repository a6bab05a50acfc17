package cli_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestHostileTextDoesNotReachTheTerminal prints strings that a malicious peer might use as a name or reason.
func TestHostileTextDoesNotReachTheTerminal(t *testing.T) {
	hostile := "\x1b[2Jpwned\x07\r\n\u009b31m\u202egnp.exe\x00"
	var out bytes.Buffer
	cli.Table(&out, "NAME", [][]string{{hostile}})
	cli.Fields(&out, [][2]string{{"name", hostile}})
	a := &cli.App{Out: &out, JSON: true}
	must.Do(t, a.Show(map[string]string{"name": hostile + "\U000e0001"}, nil))

	for _, r := range out.String() {
		if r != '\n' && r != '\ufffd' && (r < ' ' || r > '~') {
			t.Errorf("%q reached the terminal in %q", r, out.String())
		}
	}
	if !strings.Contains(out.String(), `\u009b31m\u202egnp.exe\u0000\udb40\udc01`) {
		t.Errorf("JSON lost characters: %s", out.String())
	}
}

func TestCleanExposesInvisibleCharacters(t *testing.T) {
	shown := map[string]string{
		"a\u00a0b":  "a␣b",
		"a\u3000 b": "a␣␣b",
		"a\u200cb":  "a\ufffdb",
		"\ufeffa":   "\ufffda",

		"a\u0301\u0301\u200d\u0301": "a\u0301\u0301\u200d\ufffd",
	}
	for text, want := range shown {
		if got := cli.Clean(text); got != want {
			t.Errorf("Clean(%+q) = %q, want %q", text, got, want)
		}
	}
}

func TestCleanKeepsOrdinaryTextAndCommands(t *testing.T) {
	texts := []string{
		"cafe\u0301 No. 5", "リリース 1.4", "हिंदी में", "릴리스", "می\u200cخواهم", "👩\u200d💻", cli.QuoteCommand("a   b"),
	}
	for _, text := range texts {
		if got := cli.Clean(text); got != text {
			t.Errorf("Clean(%q) = %q, want no change", text, got)
		}
	}
}

func TestAmountsAreInBTC(t *testing.T) {
	amounts := map[int64]string{
		0:                     "0.00000000 BTC",
		546:                   "0.00000546 BTC",
		2_100_000_000_000_000: "21000000.00000000 BTC",
		-1:                    "-0.00000001 BTC",
		-150_000_000:          "-1.50000000 BTC",
	}
	for sat, want := range amounts {
		if got := cli.Amount(sat); got != want {
			t.Errorf("Amount(%d) = %q, want %q", sat, got, want)
		}
	}
}
