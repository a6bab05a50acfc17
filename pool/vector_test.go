package pool

import (
	"os"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestVectorOfTheSpecification pins the formats and the arithmetic of fallback payouts. If it fails, members running
// different versions would no longer sign the same statement.
func TestVectorOfTheSpecification(t *testing.T) {
	specification := string(must.Get(os.ReadFile("../docs/spec/funds/pool-files.md")))
	payable := ScriptAccount([]byte("\x00\x14" + strings.Repeat("\x11", 20)))
	unpayable := ScriptAccount([]byte("\x00\x14" + strings.Repeat("\x33", 20)))
	table := BalanceTable{
		{ID: payable, Amount: 100_000, Credited: 7},
		{ID: unpayable, Amount: 400, Credited: 7},
	}
	u := UTXO{
		OutPoint: wire.OutPoint{Hash: [32]byte{1}, Index: 2},
		Value:    100_400,
		Script:   []byte("\x51\x20" + strings.Repeat("\x22", 32)),
		Balances: table,
	}

	fallback := must.Get(NewFallbackPayout(u, DefaultTerms()))
	index, _ := BalanceTableFiles(table, fallback)
	s := Statement{Federation: Hash{3}, Signer: [32]byte{4}, Number: 5, Height: 8, Block: [32]byte{6}, Time: 9}
	s.Entries = []Entry{{
		OutPoint: u.OutPoint,
		Value:    u.Value,
		Script:   u.Script,
		Height:   7,
		State:    Provisional,
		Index:    index,
		Fallback: fallback.ID(),
	}}

	hashes := map[string]Hash{
		"index":       index,
		"fallback":    fallback.ID(),
		"statement":   s.ID(),
		"key message": KeyMessage(s.Federation, 1, s.Signer),
	}
	for name, hash := range hashes {
		if row := "| " + name + " | `" + hash.String() + "` |"; !strings.Contains(specification, row) {
			t.Errorf("the specification is missing the row %s", row)
		}
	}
}
