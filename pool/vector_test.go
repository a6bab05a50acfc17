package pool

import (
	"os"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/test/testutil/must"
)

// TestVectorOfTheSpecification pins the formats and the arithmetic of wills. If it fails, members of two versions would
// no longer sign the same statement.
func TestVectorOfTheSpecification(t *testing.T) {
	specification := string(must.Get(os.ReadFile("../docs/spec/pool-files.md")))
	repeat := func(b string, n int) string { return strings.Repeat(b, n) }
	table := Table{
		{ScriptAccount([]byte("\x00\x14" + repeat("\x11", 20))), 100_000, 7},
		{ScriptAccount([]byte("\x00\x14" + repeat("\x33", 20))), 400, 7},
	}
	u := UTXO{wire.OutPoint{Hash: [32]byte{1}, Index: 2}, 100_400, []byte("\x51\x20" + repeat("\x22", 32)), table}
	will := must.Get(NewWill(u, DefaultTerms()))
	index, _ := TableFiles(table, will)
	s := Statement{Federation: Hash{3}, Signer: [32]byte{4}, Number: 5, Height: 8, Block: [32]byte{6}, Time: 9}
	s.Entries = []Entry{{u.OutPoint, u.Value, u.Script, 7, Provisional, index, will.ID()}}
	for name, hash := range map[string]Hash{
		"index": index, "will": will.ID(), "statement": s.ID(), "key message": KeyMessage(s.Federation, 1, s.Signer),
	} {
		if row := "| " + name + " | `" + hash.String() + "` |"; !strings.Contains(specification, row) {
			t.Errorf("the specification lacks the row %s", row)
		}
	}
}
