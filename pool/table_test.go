package pool

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/address/v2/bech32"

	"github.com/frostfed/frostfed/bitcoin"
)

func TestParseAccountCutsWorkersAndKeepsOtherNames(t *testing.T) {
	alice := address(miner(0))
	mainnet := miner(0).Text(bitcoin.Mainnet)
	offCurve := must(bech32m(append([]byte{0x51, 32}, make([]byte, 32)...)))
	for name, want := range map[string]AccountID{
		alice:                  miner(0),
		alice + ".rig1.left":   miner(0),
		strings.ToUpper(alice): miner(0),
		address(miner(2)):      miner(2),
		mainnet + ".rig1":      named(mainnet),
		offCurve:               named(offCurve),
		"":                     named(""),
		"\x00\x14" + alice:     named("\x00\x14" + alice),
	} {
		if got := ParseAccount(bitcoin.Regtest, name); got != want || !got.Valid() {
			t.Errorf("ParseAccount(%q) = %q, want the valid ID %q", name, got, want)
		}
	}
	long := strings.Repeat("x", 1000)
	a, b := ParseAccount(bitcoin.Regtest, long+"a"), ParseAccount(bitcoin.Regtest, long+"b")
	if a == b || !a.Valid() {
		t.Errorf("two long names have the IDs %q and %q, want two valid and distinct IDs", a, b)
	}
	if got := named("\x1b[2J").Text(bitcoin.Regtest); got != `"\x1b[2J"` {
		t.Errorf("a name with a control character prints as %q, want it escaped", got)
	}
}

func TestAssignChangesOnlyAccountsWithoutAnAddress(t *testing.T) {
	table := NewTable([]Account{{miner(0), 10, 1}, {miner(1), 20, 1}, {named("a"), 3, 7}, {named("b"), 4, 1}})
	before := slices.Clone(table)
	got := table.Assign(func(id AccountID) []byte {
		if id == named("b") {
			return nil
		}
		return miner(0).Script() // It would take miner 1's money too, if it were asked.
	})
	want := NewTable([]Account{{miner(0), 13, 7}, {miner(1), 20, 1}, {named("b"), 4, 1}})
	if !slices.Equal(got, want) || !slices.Equal(table, before) {
		t.Errorf("Assign = %v and left %v, want %v and an unchanged table", got, table, want)
	}
}

func TestDecodeTableRefusesImpossibleTables(t *testing.T) {
	for name, table := range map[string]Table{
		"a repeated account": {{miner(0), 1, 1}, {miner(0), 1, 1}},
		"no amount":          {{miner(0), 0, 1}},
		"a negative amount":  {{miner(0), -1, 1}},
		"too much money":     {{miner(0), bitcoin.MaxMoney, 1}, {named("a"), 1, 1}},
		"an OP_RETURN":       {{ScriptAccount([]byte{0x6a}), 1, 1}},
		"an empty ID":        {{"", 1, 1}},
	} {
		if _, err := DecodeTable(table.Encode()); !errors.Is(err, ErrTable) {
			t.Errorf("a table with %s: %v, want ErrTable", name, err)
		}
	}
}

// bech32m returns the address of a Taproot script, also if its key is not on the curve.
func bech32m(script []byte) (string, error) {
	program, err := bech32.ConvertBits(script[2:], 8, 5, true)
	if err != nil {
		return "", err
	}
	return bech32.EncodeM("bcrt", append([]byte{1}, program...))
}
