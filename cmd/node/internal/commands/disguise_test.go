package commands

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

func asUTF16(text string) string {
	var file []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		file = binary.LittleEndian.AppendUint16(file, unit)
	}
	return string(file)
}

// Each file has a place, marked with @, where its author could hide text.
func TestFilesThatAreVotedOnCannotBeDisguised(t *testing.T) {
	t.Parallel()
	inputs := newCommandInputs(t)
	const payout = "payout create $FILE --id rent"
	tests := []struct{ line, file string }{
		{payout, "address,sats,label\n" + rescueAddress + ",1000,a@b\n"},
		{payout, `{"payouts": [{"address": "` + rescueAddress + `",@"sats": 1000}]}`},
		{payout, `{"` + rescueAddress + `":@0.1}`},
		{payout, `[["` + rescueAddress + `",@0.1]]`},
		{"pool correct 100 $FILE", "miner,sat\n" + rescueAddress + ".a@b,1000\n"},
		{"member admit $FILE --yes", "frostcard1:a@b\n"},
	}

	for _, test := range tests {
		with := func(text string) string { return strings.Replace(test.file, "@", text, 1) }
		causes := map[string]string{
			with("\r"):              "U+000D",
			with("\x1b[2K"):         "U+001B",
			with("\u202e"):          "U+202E",
			asUTF16(with("\b")):     "U+0008",
			asUTF16(with("\u620d")): "UTF-16",
		}
		for file, cause := range causes {
			inputs.vars["FILE"] = writeInput(t, file)
			got := inputs.run(t, test.line, faultPlan{})
			if got.code != cli.ExitError || len(got.calls) > 0 || !strings.Contains(got.stderr, cause) {
				t.Errorf("%s with %q: %v, want no vote and an error with %q", test.line, file, got, cause)
			}
		}
	}
}

func TestPayoutCreateShowsTheRowsOfItsList(t *testing.T) {
	t.Parallel()
	inputs := newCommandInputs(t)
	list := fmt.Sprintf("address,sats,label\r\n%s,1000,می\u200cخواهم\r\n%s,rest,\r\n", rescueAddress, thiefAddress)
	want := regexp.MustCompile(rescueAddress + ` +0\.00001000\n` + thiefAddress + ` +ALL REMAINING FUNDS\n`)

	for _, file := range []string{list, "\ufeff" + list, asUTF16(list)} {
		for _, flags := range []string{"", "--json", "--dry-run"} {
			inputs.vars["FILE"] = writeInput(t, file)
			got := inputs.run(t, "payout create $FILE --id rent "+flags, faultPlan{})
			if got.code != cli.ExitOK || !want.MatchString(got.stderr) {
				t.Errorf("%q with %q: %v, want success and both rows", file, flags, got)
			}
		}
	}
}

// A message can have any bytes, so it's shown instead of being refused.
func TestSignMessageShowsItsFile(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	c.EnsureKey("shop")

	terminalsOf(t, c)[0].exec("pay eve\rpay bob", "sign message --file - --key shop --no-wait --json").
		want(t, cli.ExitOK, `The message is "pay eve\\rpay bob"`)
}
