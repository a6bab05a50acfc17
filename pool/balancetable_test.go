package pool

import (
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/address/v2/bech32"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestLoginIsReadByOneRule checks rule pool-2.
func TestLoginIsReadByOneRule(t *testing.T) {
	alice := address(miner(0))
	mainnet := miner(0).Text(bitcoin.Mainnet)
	offCurve := must.Get(bech32m(append([]byte{0x51, 32}, make([]byte, 32)...)))
	for name, want := range map[string]AccountID{
		alice:                  miner(0),
		alice + ".rig1.left":   miner(0),
		strings.ToUpper(alice): miner(0),
		address(miner(2)):      miner(2),
		mainnet + ".rig1":      NoAccount,
		offCurve:               NoAccount,
		"":                     NoAccount,
		"\x00\x14" + alice:     miner(0),
		alice + " ":            miner(0),
		alice + "_rig2":        miner(0),
		alice + "ü":            miner(0),
		alice + "rig":          NoAccount,
		"rig." + alice:         NoAccount,
	} {
		if got := ParseAccount(bitcoin.Regtest, name); got != want {
			t.Errorf("ParseAccount(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestDecodeBalanceTableRefusesImpossibleBalanceTables(t *testing.T) {
	for name, table := range map[string]BalanceTable{
		"a repeated account":  {{miner(0), 1, 1}, {miner(0), 1, 1}},
		"no amount":           {{miner(0), 0, 1}},
		"a negative amount":   {{miner(0), -1, 1}},
		"too large an amount": {{miner(0), bitcoin.MaxMoney, 1}, {tiny, 1, 1}},
		"an OP_RETURN":        {{ScriptAccount([]byte{0x6a}), 1, 1}},
		"an empty ID":         {{"", 1, 1}},
	} {
		if _, err := DecodeBalanceTable(table.Encode()); !errors.Is(err, ErrBalanceTable) {
			t.Errorf("a table with %s: %v, want ErrBalanceTable", name, err)
		}
	}
}

// bech32m returns the address of a Taproot script, even if its key is not on the curve.
func bech32m(script []byte) (string, error) {
	program, err := bech32.ConvertBits(script[2:], 8, 5, true)
	if err != nil {
		return "", err
	}
	return bech32.EncodeM("bcrt", append([]byte{1}, program...))
}
